/** Lets the test control the simulated machine of one process. machine-preload.ts is the other half, inside that process. */

import { readdirSync, readFileSync, renameSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Dice } from "../plan/dice.ts";
import type { MachineState } from "./machine-state.ts";

/** The durable size of each inode, from the lines that machine-preload.ts has recorded. */
export function readDurableSizes(ledger: string): Map<number, number> {
  const sizes = new Map<number, number>();
  for (const [, cut, inode, size] of ledger.matchAll(/^(cut )?(\d+) (\d+)$/gm)) {
    const before = sizes.get(Number(inode)) ?? 0;
    sizes.set(Number(inode), (cut ? Math.min : Math.max)(before, Number(size)));
  }
  return sizes;
}

export class Machine {
  readonly #path: string;
  #state: MachineState = { isOff: false, bootCount: 0, clockOffsetMs: 0, block: { id: 0, lengthMs: 0 } };

  /** @param name the name of the process, such as `node-0`. */
  constructor(directory: string, name: string) {
    this.#path = join(directory, name);
    writeFileSync(`${this.#path}.synced`, "");
    this.set({});
  }

  set(change: Partial<MachineState>): void {
    this.#state = { ...this.#state, ...change };
    writeFileSync(`${this.#path}.next`, JSON.stringify(this.#state));
    renameSync(`${this.#path}.next`, `${this.#path}.json`);
  }

  block(lengthMs: number): void {
    this.set({ block: { id: this.#state.block.id + 1, lengthMs } });
  }

  /**
   * Simulates a power cut: drops all or some of the unsynced bytes of each binlog segment, and changes the boot id. Call it only
   * after the process has ended.
   * @returns how many bytes were dropped.
   */
  losePower(binlog: string, dice: Dice): number {
    const durable = readDurableSizes(readFileSync(`${this.#path}.synced`, "utf8"));
    let droppedBytes = 0;
    const lines = readdirSync(binlog).map((name) => {
      const path = join(binlog, name);
      const { ino, size } = statSync(path);
      const synced = Math.min(size, durable.get(ino) ?? 0);
      const written = Math.max(synced, readFileSync(path).findLastIndex((byte) => byte !== 0) + 1);
      const kept = dice.chance(0.7) ? synced : dice.between(synced, written);
      truncateSync(path, kept);
      // If the log had zeros ahead of it, the dropped bytes become zeros again.
      if (written < size) truncateSync(path, size);
      droppedBytes += written - kept;
      return `${ino} ${kept}\n`;
    });
    writeFileSync(`${this.#path}.synced`, lines.join(""), { flag: "a" });
    this.set({ bootCount: this.#state.bootCount + 1 });
    return droppedBytes;
  }
}
