/**
 * A DNS server on loopback for scripts that `runSealed` runs in their own namespaces.
 * It also mounts a resolv.conf and a hosts file that only the script's processes see.
 */

import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { assert } from "../../../node/base/assert.ts";

const [TYPE_A, TYPE_AAAA] = [1, 28];
const HEADER_BYTES = 12;

export interface Zone {
  /** Resolves to the addresses of `name` as byte arrays, or to undefined for NXDOMAIN. The DNS reply waits for this promise. */
  readonly find: (name: string) => Promise<readonly (readonly number[])[] | undefined>;
  /** The lines of resolv.conf after `nameserver`. */
  readonly resolvConf: string;
  readonly hosts: string;
}

export async function serveZone({ find, resolvConf, hosts }: Zone): Promise<void> {
  assert(process.pid === 1, "the script has mounts and a network of its own");
  execFileSync("ip", ["link", "set", "lo", "up"]);
  execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/mnt"]);
  const files = { "resolv.conf": `nameserver 127.0.0.1\n${resolvConf}\n`, hosts };
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(`/mnt/${name}`, text);
    execFileSync("mount", ["--bind", `/mnt/${name}`, `/etc/${name}`]);
  }
  const socket = createSocket("udp4", async (query, from) => {
    socket.send(await answer(query, find), from.port, from.address);
  });
  await once(socket.bind(53, "127.0.0.1"), "listening");
}

async function answer(query: Buffer, find: Zone["find"]): Promise<Buffer> {
  const labels: string[] = [];
  let at = HEADER_BYTES;
  for (; query.readUInt8(at) > 0; at += 1 + query.readUInt8(at))
    labels.push(query.toString("latin1", at + 1, at + 1 + query.readUInt8(at)));
  const type = query.readUInt16BE(at + 1);
  const found = await find(labels.join(".").toLowerCase());
  const records = (found ?? [])
    .filter(({ length }) => type === (length === 4 ? TYPE_A : TYPE_AAAA))
    .map((bytes) => Buffer.from([0xc0, HEADER_BYTES, 0, type, 0, 1, 0, 0, 0, 0, 0, bytes.length, ...bytes]));
  const header = Buffer.from([0x81, found ? 0x80 : 0x83, 0, 1, 0, records.length, 0, 0, 0, 0]);
  return Buffer.concat([query.subarray(0, 2), header, query.subarray(HEADER_BYTES, at + 5), ...records]);
}
