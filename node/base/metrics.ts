/**
 * Prometheus metrics, built on Prometheus's client library. Names have the form `pika_<process>_<part>_<what>_<unit>`.
 * Each process owns one registry and passes it to its components. There is no global registry.
 * Hot paths update plain numbers, which `observe` reads at scrape time.
 * Observed metrics with labels can have thousands of series.
 * This file formats them in steps, because the library would block the thread.
 */

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from "@prometheus-io/client";
import { assert } from "./assert.ts";
import { DURATION_BOUNDS_MS, type Durations } from "./durations.ts";
import { SerialQueue } from "./serial-queue.ts";
import { finishSteps, type Steps } from "./steps.ts";
import type { Pace } from "./time/pace.ts";

/** How much metrics text is formatted in one step: about 500 lines. */
export const STEP_CHARACTERS = 32 * 1024;
const BOUND_TEXTS = [...DURATION_BOUNDS_MS.map((boundMs) => String(Number((boundMs / 1000).toPrecision(6)))), "+Inf"];

/** One series of a metric. The values are in the order of the metric's labels. */
export type Series<Value> = readonly [labelValues: readonly string[], value: Value];

export interface MetricOptions {
  readonly name: string;
  readonly help: string;
  readonly labels?: readonly string[];
}

/** A metric's description, for the generated reference documentation. */
export interface DescribedMetric extends MetricOptions {
  readonly kind: "counter" | "gauge" | "histogram";
}

export class Metrics {
  /** All registered metrics in order of creation, except those of `observeProcess`. */
  readonly described: DescribedMetric[] = [];
  /** Schedules the steps of formatting a scrape. If undefined, the text is formatted without pauses. */
  pace: Pace | undefined;
  readonly #registry = new Registry();
  readonly #families: (readonly [DescribedMetric, lines: () => Iterable<string>])[] = [];
  readonly #preparations: (() => Promise<void>)[] = [];
  readonly #readings = new SerialQueue();

  counter(options: MetricOptions): Counter<string> {
    return new Counter(this.#common(options, "counter"));
  }

  /** Creates a gauge that the caller sets on each change. Prefer `observe` if the value can be read on demand. */
  gauge(options: MetricOptions): Gauge<string> {
    return new Gauge(this.#common(options, "gauge"));
  }

  /** @param options.buckets upper bounds, ascending, in the unit of the name. */
  histogram(options: MetricOptions & { readonly buckets: readonly number[] }): Histogram<string> {
    const { buckets, ...described } = options;
    return new Histogram({ ...this.#common(described, "histogram"), buckets: [...buckets] });
  }

  /** Registers a metric that calls `read` at each scrape. It is a counter if the name ends with `_total`, and otherwise a gauge. */
  observe(options: MetricOptions, read: () => number): void {
    if (options.name.endsWith("_total")) {
      new Counter({
        ...this.#common(options, "counter"),
        collect() {
          this.reset();
          this.inc(read());
        },
      });
    } else {
      new Gauge({
        ...this.#common(options, "gauge"),
        collect() {
          this.set(read());
        },
      });
    }
  }

  /**
   * Registers a metric with labels whose values are read at scrape time.
   * `read` returns one pair for each current series: its label values and its sample value.
   */
  observeEach(options: MetricOptions, read: () => Iterable<Series<number>>): void {
    const { name, labels = [] } = options;
    this.#addFamily({ ...options, kind: name.endsWith("_total") ? "counter" : "gauge" }, function* () {
      for (const [values, number] of read()) yield formatSample(name, formatLabels(labels, values), number);
    });
  }

  /** As `observeEach`, for histograms in seconds. */
  observeDurations(options: MetricOptions, read: () => Iterable<Series<Durations>>): void {
    const { name, labels = [] } = options;
    this.#addFamily({ ...options, kind: "histogram" }, function* () {
      for (const [values, { counts, sumMs }] of read()) {
        const pairs = formatLabels(labels, values);
        let total = 0;
        // Format all lines of one histogram without yielding, so that its buckets, sum and count come from the same moment.
        let lines = "";
        for (const [bucket, count] of counts.entries()) {
          total += count;
          lines += formatSample(`${name}_bucket`, [...pairs, `le="${BOUND_TEXTS[bucket]}"`], total);
        }
        yield lines + formatSample(`${name}_sum`, pairs, sumMs / 1000) + formatSample(`${name}_count`, pairs, total);
      }
    });
  }

  /** Runs and awaits `prepare` before each scrape. Use it to collect values that take too long for one event-loop iteration. */
  beforeReading(prepare: () => Promise<void>): void {
    this.#preparations.push(prepare);
  }

  /** Registers the library's default metrics: the process's memory, CPU, event loop and garbage collection. */
  observeProcess(prefix: string): void {
    // By default the library would wake an idle process ten times a second to sample the event loop's utilization.
    collectDefaultMetrics({ register: this.#registry, prefix, eventLoopUtilizationTimeout: 1000 });
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /** Returns all metrics in Prometheus's text format. Concurrent calls run one after another. */
  text(): Promise<string> {
    return this.#readings.run(() => this.#read());
  }

  async #read(): Promise<string> {
    for (const prepare of this.#preparations) await prepare();
    const steps = this.#formatFamilies();
    return (await this.#registry.metrics()) + (await (this.pace?.finish(steps) ?? finishSteps(steps)));
  }

  /**
   * Formats the labelled metrics in steps. Each step joins its own lines into one chunk.
   * With `+=` on a single string, V8 would defer all the copying to the last step.
   */
  *#formatFamilies(): Steps<string> {
    const chunks: string[] = [];
    const pending: string[] = [];
    let length = 0;
    for (const [{ name, help, kind }, lines] of this.#families) {
      pending.push(`\n# HELP ${name} ${help}\n# TYPE ${name} ${kind}\n`);
      for (const line of lines()) {
        pending.push(line);
        length += line.length;
        if (length < STEP_CHARACTERS) continue;
        chunks.push(pending.splice(0).join(""));
        length = 0;
        yield;
      }
    }
    return [...chunks, ...pending].join("");
  }

  #addFamily(metric: DescribedMetric, lines: () => Iterable<string>): void {
    assert(!this.described.some(({ name }) => name === metric.name), `${metric.name} is made once`);
    this.described.push(metric);
    this.#families.push([metric, lines]);
  }

  #common(options: MetricOptions, kind: DescribedMetric["kind"]) {
    this.described.push({ ...options, kind });
    return {
      name: options.name,
      help: options.help,
      labelNames: [...(options.labels ?? [])],
      registers: [this.#registry],
    };
  }
}

function formatLabels(names: readonly string[], values: readonly string[]): readonly string[] {
  const escaped = (value = "") => value.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
  return names.map((name, i) => `${name}="${escaped(values[i])}"`);
}

function formatSample(name: string, pairs: readonly string[], value: number): string {
  const number = String(value)
    .replace(/^Infinity/, "+Inf")
    .replace("Infinity", "Inf");
  return pairs.length === 0 ? `${name} ${number}\n` : `${name}{${pairs.join(",")}} ${number}\n`;
}
