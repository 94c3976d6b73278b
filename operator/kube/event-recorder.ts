/**
 * Records Kubernetes Events. Recording never blocks and never fails. Events go into a bounded queue, and are sent one at a time
 * in the background. If sending fails, the error is logged and the event is dropped.
 *
 * Events are written through the core API. Only that API accepts the legacy fields by which kubectl, Lens and k9s sort events.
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

export interface EventInput {
  readonly resource: Resource;
  readonly object: KubeObject;
  readonly type: "Normal" | "Warning";
  /** A CamelCase reason, such as `NodeReplaced`. Reasons are part of the public interface. */
  readonly reason: string;
  /** The action that was taken, such as `Update`. */
  readonly action: string;
  /** A human-readable description. */
  readonly message: string;
}

/** The interface through which events are recorded. */
export interface EventSink {
  record(input: EventInput): void;
}

const EVENTS: Resource = { group: "", version: "v1", plural: "events", kind: "Event", isNamespaced: true };
/** Events beyond this backlog are dropped, since nobody would read such a flood. */
const MAX_QUEUED = 1000;
/** The API's limit on the length of an Event's message. */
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
   * The timestamp that ends the name of the most recent Event, in microseconds since 1970. Each Event gets a higher one.
   * The time fields by which tools sort Events have only whole seconds.
   * Increasing names keep the Events within one second in order.
   */
  #lastStamp = 0;

  constructor(options: { readonly controller: string; readonly instance: string }, deps: EventRecorderDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  record(input: EventInput): void {
    const { uid = "" } = input.object.metadata;
    const key = [uid, input.type, input.reason, input.action, input.message].join("\n");
    const verdict = this.#series.judge(`${uid} ${input.reason}`, key, this.#deps.clock.monotonicMs());
    if (verdict.kind === "drop") return;
    const send =
      verdict.kind === "create"
        ? () => this.#create(input, key)
        : () => this.#update(input, verdict.name, verdict.count).catch((error) => this.#forgetGone(key, error));
    if (!this.#queue.push(send, 1)) this.#series.forget(key);
    this.#draining ??= this.#drain();
  }

  /** Resolves when every recorded event has been sent or dropped. */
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

  async #create(input: EventInput, key: string): Promise<void> {
    const { clock, random, client } = this.#deps;
    const { name = "", namespace = "default", uid, resourceVersion } = input.object.metadata;
    const nowMs = clock.wallMs();
    this.#lastStamp = Math.max(this.#lastStamp + 1, nowMs * 1000 + Math.floor(random() * 1000));
    const object = {
      apiVersion: apiVersionOf(input.resource),
      kind: input.resource.kind,
      name,
      ...(input.object.metadata.namespace === undefined ? {} : { namespace }),
      uid,
      resourceVersion,
    };
    const { controller } = this.#options;
    const event = {
      apiVersion: apiVersionOf(EVENTS),
      kind: EVENTS.kind,
      // Events about a cluster-scoped object go into the namespace `default`.
      metadata: { namespace, name: `${name.slice(0, 200)}.${this.#lastStamp.toString(16)}` },
      eventTime: microTime(nowMs),
      reportingInstance: this.#options.instance.slice(0, 128),
      action: input.action,
      reason: input.reason,
      type: input.type,
      involvedObject: object,
      message: input.message.slice(0, MAX_NOTE_CHARS),
      reportingComponent: controller,
      source: { component: controller },
      firstTimestamp: formatMoment(nowMs),
      lastTimestamp: formatMoment(nowMs),
      count: 1,
    };
    try {
      await client.create(EVENTS, event);
      this.#series.created(key, event.metadata.name);
    } catch (error) {
      this.#series.forget(key);
      throw error;
    }
  }

  async #update(input: EventInput, name: string, count: number): Promise<void> {
    const { clock, client } = this.#deps;
    const namespace = input.object.metadata.namespace ?? "default";
    const scope = { namespace, name };
    const nowMs = clock.wallMs();
    const series = { count, lastObservedTime: microTime(nowMs) };
    await client.merge(EVENTS, { scope, body: { series, count, lastTimestamp: formatMoment(nowMs) } });
  }

  #forgetGone(key: string, error: unknown): void {
    if (statusOf(error) === 404) this.#series.forget(key);
    throw error;
  }
}
