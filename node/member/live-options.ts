/**
 * Applies the options that the cluster declares for all nodes (`nodeConfig` of the topology), through CONFIG SET.
 * An undeclared option has the value that the node was started with.
 * Invariants:
 * - An option is set only when its declared value changes. A manual CONFIG SET therefore lasts until then.
 * - The topology on disk preserves the declared options across a restart without managers.
 * A newer manager may declare an option that this release lacks or cannot change live, or a value that it rejects.
 * That is logged, and the option stays unchanged.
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
  /** Runs CONFIG SET. Returns the error text, or undefined on success. */
  readonly set: (changes: readonly (readonly [name: string, value: string])[]) => string | undefined;
  readonly log: Logger;
}

export class LiveOptions implements Service {
  readonly #started: NodeOptions;
  readonly #deps: LiveOptionDeps;
  /** The last declared value of each option, in CONFIG's text format. */
  readonly #declared = new Map<LiveOption, string>();
  #seen: Topology["nodeConfig"] | undefined;
  #forget: (() => void) | undefined;

  /** @param started what the node was started with. */
  constructor(started: NodeOptions, deps: LiveOptionDeps) {
    this.#started = started;
    this.#deps = deps;
    for (const name of LIVE_OPTIONS) this.#declared.set(name, configTextOf(name, started));
  }

  /** Applies the declared options now, and again whenever they change. */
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
