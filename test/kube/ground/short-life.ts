/**
 * Simulates an operator that crashes at its first write to the API server or to a manager.
 * The crash happens either just before the write or just after it. All later calls fail, except for Lease requests and watches.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import type { ManagerPort } from "../../../operator/controllers/manager-port.ts";
import type { Transport } from "../../../operator/kube/transport.ts";
import { isDryRun } from "../control-plane/dry-run.ts";

const READS: ReadonlySet<string> = new Set(["get", "list", "watch"]);
/** The manager calls that count as writes. */
const CHANGES: ReadonlySet<string> = new Set(["putCluster", "putTable", "deleteTable", "drain", "retire"]);

export class ShortLife {
  readonly #diesBefore: boolean;
  #hasWritten = false;
  #isOver = false;

  /** @param diesBefore whether the operator crashes before its first write is sent, instead of after it. */
  constructor(diesBefore: boolean) {
    this.#diesBefore = diesBefore;
  }

  /**
   * Whether the first write has finished or was suppressed.
   * Stop the operator only then, because stopping aborts requests in flight.
   */
  get isOver(): boolean {
    return this.#isOver;
  }

  readonly wrapTransport = (transport: Transport): Transport => ({
    send: async (request) => {
      const { resource, verb } = request;
      if (resource === "leases") return transport.send(request);
      this.#live();
      if (READS.has(verb) || resource === "events" || isDryRun(request)) return transport.send(request);
      return await this.#write(() => transport.send(request));
    },
    open: (request) => transport.open(request),
    close: () => transport.close(),
  });

  readonly wrapManager = (port: ManagerPort): ManagerPort =>
    new Proxy(port, {
      get: (target, name) => {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== "function") return member;
        if (name === "close") return () => target.close();
        return async (...args: unknown[]) => {
          this.#live();
          const call = async (): Promise<unknown> => Reflect.apply(member, target, args);
          return await (CHANGES.has(String(name)) ? this.#write(call) : call());
        };
      },
    });

  #live(): void {
    if (this.#hasWritten) throw new OperatingError("ApiUnreachable", "this operator is dead");
  }

  async #write<T>(write: () => Promise<T>): Promise<T> {
    this.#hasWritten = true;
    try {
      if (this.#diesBefore) this.#live();
      return await write();
    } finally {
      this.#isOver = true;
    }
  }
}
