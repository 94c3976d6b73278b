/**
 * Takes over the options that the cluster declares for all nodes (`nodeConfig` of the topology), by the way of
 * CONFIG SET. What is not declared is as the node was started.
 * Invariants: an option is set when what is declared for it changes, and at no other time, so what somebody set by hand
 * holds until then; the topology on disk carries the declared ones over a restart without managers.
 * Refuses an option that this release does not have or change live, and a value that it does not take: both are logged,
 * and the option stays as it is. A newer manager may know more than this node.
 */

import { messageOf } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { readOptions } from "../base/options.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";
import { configTextOf, isLiveOption, type LiveOption, type NodeOptions, nodeOptions } from "../options/node-options.ts";

const LIVE_OPTIONS = Object.keys(nodeOptions).filter(isLiveOption);

export interface LiveOptionDeps {
  readonly source: TopologySource;
  /** CONFIG SET: an error's text, or undefined. */
  readonly set: (changes: readonly (readonly [name: string, value: string])[]) => string | undefined;
  readonly log: Logger;
}

export class LiveOptions implements Service {
  readonly #started: NodeOptions;
  readonly #deps: LiveOptionDeps;
  /** What was last declared, as CONFIG has it. */
  readonly #declared = new Map<LiveOption, string>();
  #seen: Topology["nodeConfig"] | undefined;
  #forget: (() => void) | undefined;

  /** @param started what the node was started with. */
  constructor(started: NodeOptions, deps: LiveOptionDeps) {
    this.#started = started;
    this.#deps = deps;
    for (const name of LIVE_OPTIONS) this.#declared.set(name, configTextOf(name, started));
  }

  /** Takes over what is declared now, and from now on at each change. */
  async start(): Promise<void> {
    this.#forget = this.#deps.source.onChange(() => this.#follow());
    this.#follow();
  }

  async stop(): Promise<void> {
    this.#forget?.();
  }

  #follow(): void {
    const config = this.#deps.source.current()?.nodeConfig;
    if (config === undefined || config === this.#seen) return;
    this.#seen = config;
    for (const name of Object.keys(config)) {
      if (!isLiveOption(name)) {
        this.#deps.log.warn({ option: name }, "the cluster declares an option that this node cannot change live");
      }
    }
    for (const name of LIVE_OPTIONS) this.#take(name, config[name]);
  }

  #take(name: LiveOption, declared: string | undefined): void {
    const text = declared === undefined ? configTextOf(name, this.#started) : this.#read(name, declared);
    if (text === undefined || text === this.#declared.get(name)) return;
    const fault = this.#deps.set([[nodeOptions[name].configName, text]]);
    if (fault !== undefined) {
      this.#deps.log.warn({ option: name, value: text, fault }, "could not apply an option from the cluster spec");
      return;
    }
    this.#declared.set(name, text);
    this.#deps.log.info({ option: name, value: text }, "applied an option from the cluster spec");
  }

  #read(name: LiveOption, declared: string): string | undefined {
    const layer = { describe: (option: string) => `nodeConfig.${option}`, values: { [name]: declared } };
    try {
      return configTextOf(name, { ...this.#started, ...readOptions({ [name]: nodeOptions[name] }, [layer]) });
    } catch (error) {
      this.#deps.log.warn(
        { option: name, fault: messageOf(error) },
        "an option in the cluster spec is invalid; keeping the current value",
      );
      return undefined;
    }
  }
}
