/**
 * Shows people what happens to their objects, as Events. Recording never waits and never fails: events go out one after
 * another behind it, from a queue with a limit; what cannot be sent is logged and left.
 * They are written as Events of the core API, since only these may have the older fields by which `kubectl describe`,
 * `kubectl get events`, Lens and k9s order them. Where that is forbidden, as by roles that were made for an earlier
 * operator, they are written as events.k8s.io has them: the API server stores both as the same objects.
 */

import { BoundedQueue } from "../../node/base/bounded-queue.ts";
import type { Clock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import type { Logger } from "../../node/base/log.ts";
import { formatMoment } from "../../node/base/text/format-time.ts";
import { statusOf } from "./api-error.ts";
import type { KubeObject, Resource } from "./core/api-object.ts";
import { apiVersionOf } from "./core/api-object.ts";
import { EventSeries } from "./core/event-series.ts";
import { microTime } from "./core/lease-record.ts";
import type { KubeClient } from "./kube-client.ts";

export interface ObjectNews {
  readonly resource: Resource;
  readonly object: KubeObject;
  readonly type: "Normal" | "Warning";
  /** CamelCase, part of the interface: `NodeReplaced`. */
  readonly reason: string;
  /** What was done: `Update`. */
  readonly action: string;
  /** A sentence for a person. */
  readonly message: string;
}

/** Where events can be reported, as a port. */
export interface EventSink {
  record(news: ObjectNews): void;
}

const EVENTS: Resource = { group: "", version: "v1", plural: "events", kind: "Event", isNamespaced: true };
const NEWER_EVENTS: Resource = { ...EVENTS, group: "events.k8s.io" };
/** More in a row are a storm that nobody reads. */
const MAX_QUEUED = 1000;
/** The API's own limit. */
const MAX_NOTE_CHARS = 1024;

interface EventRecorderDeps {
  readonly client: KubeClient;
  readonly clock: Clock;
  readonly random: () => number;
  readonly logger: Logger;
}

export class EventRecorder implements EventSink {
  readonly #options: { readonly controller: string; readonly instance: string };
  readonly #deps: EventRecorderDeps;
  readonly #series = new EventSeries();
  readonly #queue = new BoundedQueue<() => Promise<void>>({ maxCount: MAX_QUEUED, maxWeight: MAX_QUEUED });
  #draining: Promise<void> | undefined;
  /**
   * In the events' names, microseconds since 1970: each later than the one before. Tools list events by their names, and the
   * times that they order them by are whole seconds.
   */
  #lastStamp = 0;

  constructor(options: { readonly controller: string; readonly instance: string }, deps: EventRecorderDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  record(news: ObjectNews): void {
    const { uid = "" } = news.object.metadata;
    const key = [uid, news.type, news.reason, news.action, news.message].join("\n");
    const verdict = this.#series.judge(`${uid} ${news.reason}`, key, this.#deps.clock.monotonicMs());
    if (verdict.kind === "drop") return;
    const send =
      verdict.kind === "create"
        ? () => this.#create(news, key)
        : () => this.#update(news, verdict.name, verdict.count).catch((error) => this.#forgetGone(key, error));
    if (!this.#queue.push(send, 1)) this.#series.forget(key);
    this.#draining ??= this.#drain();
  }

  /** Resolves when all that was recorded has been sent, or given up. */
  async flush(): Promise<void> {
    await this.#draining;
  }

  async #drain(): Promise<void> {
    for (let send = this.#queue.shift(); send; send = this.#queue.shift()) {
      try {
        await send();
      } catch (error) {
        this.#deps.logger.info({ error: messageOf(error) }, "an event could not be sent");
      }
    }
    this.#draining = undefined;
  }

  async #create(news: ObjectNews, key: string): Promise<void> {
    const { clock, random, client } = this.#deps;
    const { name = "", namespace = "default", uid, resourceVersion } = news.object.metadata;
    const nowMs = clock.wallMs();
    this.#lastStamp = Math.max(this.#lastStamp + 1, nowMs * 1000 + Math.floor(random() * 1000));
    const about = {
      // An object without a namespace has its events in `default`.
      metadata: { namespace, name: `${name.slice(0, 200)}.${this.#lastStamp.toString(16)}` },
      eventTime: microTime(nowMs),
      reportingInstance: this.#options.instance.slice(0, 128),
      action: news.action,
      reason: news.reason,
      type: news.type,
    };
    const message = news.message.slice(0, MAX_NOTE_CHARS);
    const object = {
      apiVersion: apiVersionOf(news.resource),
      kind: news.resource.kind,
      name,
      ...(news.object.metadata.namespace === undefined ? {} : { namespace }),
      uid,
      resourceVersion,
    };
    const { controller } = this.#options;
    const event = {
      apiVersion: apiVersionOf(EVENTS),
      kind: EVENTS.kind,
      ...about,
      involvedObject: object,
      message,
      reportingComponent: controller,
      source: { component: controller },
      firstTimestamp: formatMoment(nowMs),
      lastTimestamp: formatMoment(nowMs),
      count: 1,
    };
    const newer = {
      apiVersion: apiVersionOf(NEWER_EVENTS),
      kind: NEWER_EVENTS.kind,
      ...about,
      regarding: object,
      note: message,
      reportingController: controller,
    };
    try {
      await orNewer(
        () => client.create(EVENTS, event),
        () => client.create(NEWER_EVENTS, newer),
      );
      this.#series.created(key, event.metadata.name);
    } catch (error) {
      this.#series.forget(key);
      throw error;
    }
  }

  async #update(news: ObjectNews, name: string, count: number): Promise<void> {
    const { clock, client } = this.#deps;
    const namespace = news.object.metadata.namespace ?? "default";
    const scope = { namespace, name };
    const nowMs = clock.wallMs();
    const series = { count, lastObservedTime: microTime(nowMs) };
    await orNewer(
      () => client.merge(EVENTS, { scope, body: { series, count, lastTimestamp: formatMoment(nowMs) } }),
      () => client.merge(NEWER_EVENTS, { scope, body: { series } }),
    );
  }

  #forgetGone(key: string, error: unknown): void {
    if (statusOf(error) === 404) this.#series.forget(key);
    throw error;
  }
}

/** The second way where the first one is forbidden. */
async function orNewer(core: () => Promise<unknown>, newer: () => Promise<unknown>): Promise<void> {
  try {
    await core();
  } catch (error) {
    if (statusOf(error) !== 403) throw error;
    await newer();
  }
}
