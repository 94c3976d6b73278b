/** Requests to the console's server, and the session that they need. */

import { signal } from "@preact/signals";
import type { Refusal, SessionReply } from "../../api/views.ts";
import { readStored, store } from "./stored.ts";

const TIMEOUTS_MS = { GET: 8000, POST: 60_000 };

/** The refusal code for a request that got no answer. The server never sends this code. */
export const DISCONNECTED = "Disconnected";

export type Reply<T> = { readonly value: T; readonly refusal?: undefined } | { readonly refusal: Refusal };

export type Access = "checking" | "granted" | "usedLink" | "noSession" | "noServer";

export const access = signal<Access>("checking");

let session = readStored("session");

/** Sends a POST if there is a body, and a GET otherwise. Never throws: a failure is returned as a refusal. */
export async function request<T>(path: string, body?: object): Promise<Reply<T>> {
  const method = body === undefined ? "GET" : "POST";
  const headers = new Headers(session === null ? {} : { Authorization: `Bearer ${session}` });
  if (body !== undefined) headers.set("Content-Type", "application/json");
  try {
    const signal = AbortSignal.timeout(TIMEOUTS_MS[method]);
    const response = await fetch(path, { method, headers, signal, body: body ? JSON.stringify(body) : null });
    const json: unknown = await response.json();
    if (response.ok) return { value: json as T };
    const refusal = json as Refusal;
    if (refusal.code === "NoSession" && access.value === "granted") access.value = "noSession";
    return { refusal };
  } catch {
    return { refusal: { code: DISCONNECTED, error: "The console's process does not answer. Check its terminal." } };
  }
}

/**
 * Logs in by exchanging the one-time token from the console's link for a session.
 * If the token was already used, access is still granted if this browser has a valid session.
 */
export async function openSession(token: string | null): Promise<void> {
  if (token === null) {
    access.value = session === null ? "noSession" : "granted";
    return;
  }
  access.value = "checking";
  const reply = await request<SessionReply>("/api/session", { token });
  if (reply.refusal?.code === DISCONNECTED) access.value = "noServer";
  else if (reply.refusal) {
    session = readStored("session") ?? session;
    const isKnown = session !== null && (await request("/api/events")).refusal === undefined;
    access.value = isKnown ? "granted" : "usedLink";
  } else {
    session = reply.value.session;
    store("session", session);
    access.value = "granted";
  }
}
