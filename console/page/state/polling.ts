/** Keeps a view up to date. One request is in flight at a time, and a hidden tab sends none. */

import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import type { Frame, Refusal } from "../../api/views.ts";
import { after, monotonicMs } from "../clock.ts";
import { DISCONNECTED, request } from "./server.ts";

const INTERVAL_MS = 1000;
const LEAST_PAUSE_MS = 250;

/** The fields that all views share, such as the cluster's name and the server's time, from the latest successful poll. */
export const frame = signal<Frame | null>(null);
export const isDisconnected = signal(false);

export interface Polled<T> {
  /** The last good reply, which stays while later requests fail. */
  readonly view: T | null;
  readonly refusal: Refusal | null;
}

/**
 * A hook that polls the view at `path`. When `path` changes, remount the component by giving it a new `key` prop.
 * Otherwise it shows the old view until the next reply.
 */
export function usePolled<T extends Frame>(path: string): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({ view: null, refusal: null });
  useEffect(() => {
    let isStopped = false;
    let cancel = () => {};
    const poll = async (isFirst = false) => {
      const startMs = monotonicMs();
      const reply = document.hidden && !isFirst ? null : await request<T>(path);
      if (isStopped) return;
      if (reply) isDisconnected.value = reply.refusal?.code === DISCONNECTED;
      if (reply?.refusal) setPolled(({ view }) => ({ view, refusal: reply.refusal }));
      else if (reply) {
        frame.value = reply.value;
        setPolled({ view: reply.value, refusal: null });
      }
      cancel = after(Math.max(LEAST_PAUSE_MS, INTERVAL_MS - (monotonicMs() - startMs)), poll);
    };
    void poll(true);
    return () => {
      isStopped = true;
      cancel();
    };
  }, [path]);
  return polled;
}
