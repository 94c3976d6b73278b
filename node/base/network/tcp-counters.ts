/** Reads the kernel's counters of a TCP connection (TCP_INFO). It needs no privileges, but works only on Linux with glibc. */

import { connect, type Socket } from "node:net";
import { endianness } from "node:os";
import type { Clock } from "../clock.ts";
import { quietly } from "../process/quietly.ts";

export interface TcpCounters {
  /** The segments with data that were sent, including retransmissions. */
  readonly sentCount: number;
  /** The retransmitted segments, without those that the peer reported as duplicates. */
  readonly lostCount: number;
  /** The shortest round trip of the last five minutes. It is over an hour while the kernel has measured none. */
  readonly leastRoundTripMs: number;
}

const IPPROTO_TCP = 6;
const TCP_INFO = 11;
/** Byte offsets in `struct tcp_info` (linux/tcp.h). Linux 4.19 added the last field. */
const TOTAL_RETRANS_AT = 100;
const MIN_RTT_AT = 148;
const DATA_SEGS_OUT_AT = 156;
const DSACK_DUPS_AT = 216;
const INFO_BYTES = DSACK_DUPS_AT + 4;
/** Linux repeats a lost SYN after one second, so a connection that opens sooner has timed its first one. */
const CONNECT_MS = 900;

/** Fills `info` with the socket's `struct tcp_info`. Returns false if that fails. */
type ReadInfo = (fd: number, info: Buffer) => boolean;

let readInfo: ReadInfo | undefined;

/** Returns the counters of a connected plain or TLS socket, or undefined if the system does not provide them. */
export function readTcpCounters(socket: Socket): TcpCounters | undefined {
  const fd = (socket as { _handle?: { fd?: number } | null })._handle?.fd ?? -1;
  if (fd < 0) return undefined;
  readInfo ??= findReadInfo();
  const info = Buffer.alloc(INFO_BYTES);
  if (!readInfo(fd, info)) return undefined;
  return {
    sentCount: info.readUInt32LE(DATA_SEGS_OUT_AT),
    lostCount: info.readUInt32LE(TOTAL_RETRANS_AT) - info.readUInt32LE(DSACK_DUPS_AT),
    leastRoundTripMs: info.readUInt32LE(MIN_RTT_AT) / 1000,
  };
}

/**
 * Measures the network's round trip with the handshake of a new connection. The two kernels time it, so neither a busy process nor
 * the backlog of another connection adds to it. Resolves with undefined if the handshake fails or loses a packet.
 */
export function measureRoundTripMs(address: { host: string; port: number }, clock: Clock): Promise<number | undefined> {
  const { promise, resolve } = Promise.withResolvers<number | undefined>();
  const socket = connect(address, () => resolve(readTcpCounters(socket)?.leastRoundTripMs));
  const timer = clock.after(CONNECT_MS, () => resolve(undefined));
  socket.on("error", () => resolve(undefined));
  return promise.finally(() => {
    timer.cancel();
    socket.destroy();
  });
}

function findReadInfo(): ReadInfo {
  if (process.platform !== "linux" || endianness() !== "LE") return () => false;
  try {
    const signatures = { getsockopt: { arguments: ["i32", "i32", "i32", "buffer", "buffer"], return: "i32" } } as const;
    const { getsockopt } = quietly(() =>
      process.getBuiltinModule("node:ffi").dlopen("libc.so.6", signatures),
    ).functions;
    return (fd, info) => {
      const length = Buffer.alloc(4);
      length.writeUInt32LE(info.length);
      return getsockopt(fd, IPPROTO_TCP, TCP_INFO, info, length) === 0 && length.readUInt32LE() === info.length;
    };
  } catch {
    return () => false;
  }
}
