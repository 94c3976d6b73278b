/**
 * An operator that crashes at a chosen write. Its writes to the API server and its calls to the managers are recorded in order,
 * by name (`apply …/configmaps/demo-manager`, `call putTable orders`) and occurrence.
 * At a crash point, the operator is cut off from both: either right before the write, or after the write was executed or refused
 * but before the response arrives.
 * Reads, Lease updates and events do not count as writes. A crashed operator still releases its Lease when it is stopped, so that
 * the next operator need not wait for the Lease to expire.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ManagerPort } from "../../operator/controllers/manager-port.ts";
import type { Transport } from "../../operator/kube/transport.ts";
import { isDryRun } from "../kube/control-plane/dry-run.ts";
import type { OperatorPlace, RunningOperator } from "../kube/ground/operator-ground.ts";
import type { Death } from "./deaths.ts";

/** The writes and crash points of one phase. All operators that run one after another in the phase share this state. */
interface Course {
  /** The crash points that have not been reached yet. */
  readonly awaited: Set<Death>;
  readonly counts: Map<string, number>;
  readonly writes: string[];
}

const READS: ReadonlySet<string> = new Set(["get", "list", "watch"]);
const MANAGER_READS: ReadonlySet<string> = new Set(["status", "cluster", "nodes", "node", "tables", "restartSafety"]);
/** Matches a node id. Node ids differ in every run, so they are left out of the names of writes. */
const NODE_ID = /^[0-9a-f]{32}$/;
const NO_WRITES: ReadonlySet<string> = new Set(["leases", "events"]);

export class MortalOperator {
  readonly #place: OperatorPlace;
  #running: RunningOperator | undefined;
  #course: Course;
  #isDoomed = false;
  #isDead = false;

  private constructor(place: OperatorPlace, course: Course) {
    this.#place = place;
    this.#course = course;
  }

  static async start(place: OperatorPlace, course = courseTo([])): Promise<MortalOperator> {
    const mortal = new MortalOperator(place, course);
    mortal.#running = await place.operator({
      wrapTransport: (transport) => mortal.#wrapTransport(transport),
      wrapManager: (port) => mortal.#wrapManager(port),
    });
    return mortal;
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  /** Whether the operator has reached a crash point. If so, it is dead, or will be when the response to that write arrives. */
  get isDoomed(): boolean {
    return this.#isDoomed;
  }

  /** The names of the writes since `expect`. */
  get writes(): readonly string[] {
    return this.#course.writes;
  }

  /** The crash points of the last `expect` that have not been reached yet. */
  get awaited(): readonly Death[] {
    return [...this.#course.awaited];
  }

  get polls(): number {
    return this.#running?.polls() ?? 0;
  }

  /** Starts a new count of writes. The operator will crash at the first of these crash points that it reaches. */
  expect(deaths: readonly Death[]): void {
    this.#course = courseTo(deaths);
  }

  /** Starts a new operator that continues this one's count of writes, and crashes at the next remaining crash point. */
  startSuccessor(): Promise<MortalOperator> {
    return MortalOperator.start(this.#place, this.#course);
  }

  async stop(): Promise<void> {
    await this.#running?.stop();
  }

  /** Records a write, and returns the crash point that it triggers, if any. */
  #notes(write: string): Death | undefined {
    const { awaited, counts, writes } = this.#course;
    const occurrence = (counts.get(write) ?? 0) + 1;
    const death = this.awaited.find((one) => one.write === write && one.occurrence === occurrence);
    if (death) awaited.delete(death);
    if (death?.when === "before") return death;
    writes.push(write);
    counts.set(write, occurrence);
    return death;
  }

  async #write<T>(write: string, send: () => Promise<T>): Promise<T> {
    this.#refuseIfDead();
    const death = this.#notes(write);
    if (death) this.#isDoomed = true;
    if (death?.when === "before") this.#isDead = true;
    this.#refuseIfDead();
    const answer = send();
    // Ignore the error, so that the operator also crashes after a write that the API server has refused.
    // That happens, for example, when it deletes a PodDisruptionBudget that has just changed.
    await answer.catch(() => {});
    if (death) this.#isDead = true;
    this.#refuseIfDead();
    return answer;
  }

  #refuseIfDead(): void {
    if (this.#isDead) throw new OperatingError("ApiUnreachable", "this operator is dead");
  }

  #wrapTransport(transport: Transport): Transport {
    const { namespace } = this.#place;
    return {
      send: async (request) => {
        if (request.resource === "leases") return transport.send(request);
        if (READS.has(request.verb) || NO_WRITES.has(request.resource) || isDryRun(request)) {
          this.#refuseIfDead();
          return transport.send(request);
        }
        const [path = ""] = request.path.split("?");
        const short = path.slice(path.indexOf(namespace) + namespace.length + 1);
        const isCollection = request.verb === "create" && !short.includes("/");
        const name = isCollection ? `/${nameIn(request.body)}` : "";
        return this.#write(`${request.verb} ${short}${name}`, () => transport.send(request));
      },
      open: (request) => transport.open(request),
      close: () => transport.close(),
    };
  }

  /** Every call to the manager counts as a write, unless it is a known read. */
  #wrapManager(port: ManagerPort): ManagerPort {
    return new Proxy(port, {
      get: (target, name: string) => {
        const method: unknown = Reflect.get(target, name);
        if (typeof method !== "function" || name === "close") return method;
        const call = (...sent: unknown[]): unknown => Reflect.apply(method, target, sent);
        return async (...sent: unknown[]) => {
          if (MANAGER_READS.has(name)) {
            this.#refuseIfDead();
            return call(...sent);
          }
          const what = typeof sent[0] === "string" ? ` ${sent[0].replace(NODE_ID, "a node")}` : "";
          return this.#write(`call ${name}${what}`, async () => call(...sent));
        };
      },
    });
  }
}

function courseTo(deaths: readonly Death[]): Course {
  return { awaited: new Set(deaths), counts: new Map(), writes: [] };
}

function nameIn(body: string | undefined): string {
  return (JSON.parse(body ?? "{}") as { readonly metadata?: { readonly name?: string } }).metadata?.name ?? "";
}
