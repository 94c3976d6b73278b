/** A `CommandRunner` for stream commands. After each command, it checks the stored bytes against docs/formats/keys.md. */

import assert from "node:assert/strict";
import { readVarint, varintSize } from "../../../node/base/bytes/varint.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import { RECORD_STREAM, recordPayloadStart, recordType } from "../../../node/engine/format/record-format.ts";
import type { View } from "../../../node/engine/transaction.ts";
import { TreeCursor } from "../../../node/engine/trees/cursor.ts";
import { KeyedTree } from "../../../node/engine/trees/keyed-tree.ts";
import type { MapTransaction } from "../storage/map-transaction.ts";
import { checkTree } from "../storage/tree-invariants.ts";
import { type CallReply, CommandRunner, type CommandRunnerOptions } from "./run-command.ts";

const CONTAINERS = ["xgroup", "xinfo", "object", "memory"];

export class StreamRunner extends CommandRunner {
  constructor(options: CommandRunnerOptions = { check: checkStreams }) {
    super(dataCommands, options);
  }

  /** Runs a command that is given as one string of space-separated words. */
  run(line: string): CallReply {
    const parts = line.split(" ");
    return this.call(fullNameOf(parts), ...parts.slice(1));
  }

  runRaw(parts: readonly string[]): string {
    return this.callRaw(fullNameOf(parts), ...parts.slice(1));
  }
}

function fullNameOf([name = "", subcommand]: readonly string[]): string {
  return CONTAINERS.includes(name.toLowerCase()) ? `${name}|${subcommand}` : name;
}

/** Checks each stored stream. It fails on any page outside the streams, so values of other types must be too small for pages. */
export function checkStreams(tx: MapTransaction): void {
  const trees = new Set<number>();
  for (const value of tx.records.values()) {
    if (recordType(value, 0) !== RECORD_STREAM) continue;
    const payload = value.subarray(recordPayloadStart(value, 0));
    assert.ok(payload[0] === 1 && (payload.length === 96 || payload.length === 128));
    let node = 0;
    for (const [key, entry] of readTree(tx, payload.subarray(64), trees)) {
      assert.ok(key.length === 16 && key.compare(payload, 16, 32) <= 0 && readVarint(entry, 0) >= node);
      node = readVarint(entry, 0);
    }
    if (payload.length === 128) checkGroups(readTree(tx, payload.subarray(96), trees));
  }
  for (const name of tx.pages.keys()) assert.ok(trees.has(Number(name.split(":")[0])), `page ${name} has no stream`);
}

/** Checks that the index entries in a stream's groups tree match its groups, consumers and pending entries exactly. */
function checkGroups(elements: readonly (readonly [Buffer, Buffer])[]): void {
  const hex = (...parts: Buffer[]) => Buffer.concat(parts).toString("hex");
  const numberIn = (bytes: Buffer) => bytes.subarray(0, varintSize(readVarint(bytes, 0)));
  const groups = new Set(elements.filter(([key]) => key[0] === 0).map(([, value]) => hex(numberIn(value))));
  const implied: string[] = [];
  const found: string[] = [];
  const consumers = new Set<string>();
  for (const [key, value] of elements.filter(([first]) => first[0] !== 0)) {
    const group = numberIn(key);
    const kind = key[group.length];
    const rest = key.subarray(group.length + 1);
    assert.ok(groups.has(hex(group)));
    if (kind === 1) {
      consumers.add(hex(group, numberIn(value)));
      implied.push(hex(group, Buffer.of(2), numberIn(value), rest));
    } else if (kind === 3) {
      assert.ok(consumers.has(hex(group, numberIn(value))));
      implied.push(hex(group, Buffer.of(4), numberIn(value), rest));
    } else found.push(hex(key, value));
  }
  assert.ok(groups.size > 0);
  assert.deepEqual(found.sort(), implied.sort());
}

function readTree(tx: MapTransaction, descriptor: Buffer, ids: Set<number>): [Buffer, Buffer][] {
  const bytesOf = ({ buf, start, end }: View) => buf.subarray(start, end);
  const tree = new KeyedTree();
  const cursor = new TreeCursor();
  tree.open(tx, descriptor, 0);
  ids.add(tree.id);
  checkTree(tx, tree);
  const elements: [Buffer, Buffer][] = [];
  for (let isThere = cursor.seekRank(tree, 0); isThere; isThere = cursor.next()) {
    elements.push([bytesOf(cursor.key), bytesOf(cursor.value)]);
  }
  return elements;
}
