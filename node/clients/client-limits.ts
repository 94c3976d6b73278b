/**
 * The parameters of CONFIG that say how many clients this node takes, and from where. `maxclients` is never more than the open files
 * that are left for clients, whoever sets it: GET shows what holds, and a warning names the limit.
 */

import type { Logger } from "../base/log.ts";
import type { ClientMemory } from "./client-memory.ts";
import type { Parameter } from "./config.ts";
import type { ListenerSettings } from "./listener.ts";

const MAX_CLIENTS = 1_000_000;

/** What the process may have open (`ulimit -n`), and how much of that clients may take. */
export interface OpenFileRoom {
  readonly limit: number;
  readonly clients: number;
}

export const NO_FILE_LIMIT: OpenFileRoom = {
  limit: Number.POSITIVE_INFINITY,
  clients: Number.POSITIVE_INFINITY,
};

/** `maxmemory-clients`: bytes, or a share of the memory that this node may take; 0 for no limit. */
export function listClientMemory(memory: ClientMemory, memoryLimit: number): readonly Parameter[] {
  const apply = (value: string) => {
    const amount = Number.parseInt(value, 10);
    memory.setEviction(value.endsWith("%") ? Math.floor((memoryLimit * amount) / 100) : amount);
  };
  return [{ name: "maxmemory-clients", value: "0", kind: "memoryOrPercent", apply }];
}

export function listClientLimits(settings: ListenerSettings, files: OpenFileRoom, log: Logger): readonly Parameter[] {
  const setMaxClients = (wanted: number) => {
    settings.maxClients = Math.min(wanted, files.clients);
    if (wanted <= files.clients) return;
    const { maxClients } = settings;
    log.warn({ wanted, maxClients, openFileLimit: files.limit }, "maxclients is lowered: raise `ulimit -n` for more");
  };
  setMaxClients(settings.maxClients);
  return [
    {
      name: "maxclients",
      value: "",
      read: () => String(settings.maxClients),
      kind: "number",
      check: (value) =>
        Number(value) >= 1 && Number(value) <= MAX_CLIENTS
          ? undefined
          : `argument must be between 1 and ${MAX_CLIENTS} inclusive`,
      apply: (value) => setMaxClients(Number(value)),
    },
    {
      name: "protected-mode",
      value: settings.isProtected ? "yes" : "no",
      kind: "yesno",
      apply: (value) => {
        settings.isProtected = value === "yes";
      },
    },
  ];
}
