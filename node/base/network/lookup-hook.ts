/** Connects node:dns to a NameResolver. */

import dns, { type LookupOptions } from "node:dns";
import { isIP } from "node:net";
import type { Clock } from "../clock.ts";
import { lookUpDirectly } from "./direct-lookup.ts";
import { NameResolver, type Query } from "./name-resolver.ts";

/**
 * Routes all DNS lookups of this process through one NameResolver, by replacing `dns.lookup` and `dns.promises.lookup`. The
 * replacement must be global, because all lookups compete for the same thread pool. Also, gRPC accepts no custom lookup function.
 */
export function installNameResolver(clock: Clock): void {
  const { lookup: byCallback } = dns;
  const { lookup: byPromise } = dns.promises;
  const resolver = new NameResolver({
    clock,
    askSystem: async ({ name, ...options }) => await byPromise(name, { ...options, all: true }),
    askDirectly: lookUpDirectly,
  });
  const lookUp = (name: string, options: LookupOptions | number | undefined) =>
    resolver.lookUp(toQuery(name, typeof options === "number" ? { family: options } : (options ?? {})));
  dns.lookup = new Proxy(byCallback, {
    apply: (original, self, args) => {
      if (!isName(args[0])) return Reflect.apply(original, self, args);
      const [options, done] = args.length > 2 ? [args[1], args[2]] : [undefined, args[1]];
      // The callback runs outside the promise, so that what it throws is not taken for a failed look-up.
      const answer = (...result: unknown[]) => process.nextTick(done, ...result);
      lookUp(args[0], options).then(
        (all) => (options?.all ? answer(null, [...all]) : answer(null, all[0]?.address, all[0]?.family)),
        answer,
      );
    },
  });
  dns.promises.lookup = new Proxy(byPromise, {
    apply: (original, self, args) =>
      isName(args[0])
        ? lookUp(args[0], args[1]).then((all) => (args[1]?.all ? [...all] : all[0]))
        : Reflect.apply(original, self, args),
  });
}

/** Whether `host` is a name that needs resolving. Node handles IP addresses and invalid arguments without the thread pool. */
function isName(host: unknown): host is string {
  return typeof host === "string" && host !== "" && isIP(host) === 0;
}

function toQuery(name: string, { family, hints = 0, order = dns.getDefaultResultOrder() }: LookupOptions): Query {
  const number = typeof family === "string" ? Number(family.slice("IPv".length)) : family;
  return { name, family: number === 4 || number === 6 ? number : 0, hints, order };
}
