/**
 * Imitates a Kubernetes Service: a port on loopback that passes each new connection to the next node that accepts it.
 * It holds back the first request that contains `in-flight`, so that the runner chooses when a node receives that write.
 * It also records what a failover shows to the application, because libraries hide many errors by retrying.
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { Transform } from "node:stream";

const MARK = "in-flight";
/** Matches the error replies that a failover can cause. Libraries provoke others, such as NOSCRIPT, in their ordinary work. */
const FAILOVER_ERROR = /^-.*(outcome unknown|reply was lost|TRYAGAIN|CLUSTERDOWN|NOREPLICAS|LOADING).*/m;
const QUIT = /^quit\r$/im;

interface HeldWrite {
  /** The port of the node that will receive the write. */
  readonly port: number;
  readonly release: () => void;
}

export class Balancer {
  /** The number of connections that each node has accepted, by the node's port. */
  readonly counts = new Map<number, number>();
  /** The failover errors that nodes have sent, and the connections that they have closed without being asked to. */
  readonly disturbances: { readonly port: number; readonly text: string }[] = [];
  readonly #ports: readonly number[];
  readonly #sockets = new Set<Socket>();
  readonly #portOf = new Map<Socket, number>();
  readonly #server = createServer({ noDelay: true }, (client) => void this.#serve(client));
  #turn = 0;
  #held: HeldWrite | undefined;

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** Starts listening, and resolves to the balancer's port. */
  async start(): Promise<number> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return (this.#server.address() as AddressInfo).port;
  }

  /** The request that contains `in-flight`. Undefined until the application has sent it. */
  get heldWrite(): HeldWrite | undefined {
    return this.#held;
  }

  /** Whether a client's connection that went to this port is still open. */
  isUsing(port: number): boolean {
    return this.#portOf.values().some((used) => used === port);
  }

  /** Breaks all open connections. New ones are still accepted. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  stop(): void {
    this.#server.close();
    this.cut();
  }

  async #serve(client: Socket): Promise<void> {
    this.#track(client);
    const first = this.#turn++;
    for (let i = 0; i < this.#ports.length; i++) {
      const port = this.#ports[(first + i) % this.#ports.length] as number;
      const node = this.#track(connect({ host: "127.0.0.1", port, noDelay: true }));
      const isTaken = await once(node, "connect").then(
        () => true,
        () => false,
      );
      if (!isTaken) continue;
      this.counts.set(port, (this.counts.get(port) ?? 0) + 1);
      if (client.destroyed) node.destroy();
      else this.#portOf.set(client, port);
      this.#watch(client, node, port);
      client.pipe(this.#gate(port)).pipe(node).pipe(client);
      client.once("close", () => node.destroySoon());
      node.once("close", () => client.destroySoon());
      return;
    }
    client.destroy();
  }

  #watch(client: Socket, node: Socket, port: number): void {
    let hasQuit = false;
    client.on("data", (chunk: Buffer) => {
      hasQuit ||= QUIT.test(chunk.toString("latin1"));
    });
    node.on("data", (chunk: Buffer) => {
      const text = FAILOVER_ERROR.exec(chunk.toString("latin1"))?.[0];
      if (text !== undefined) this.disturbances.push({ port, text });
    });
    const noteClose = () => {
      if (!hasQuit && client.readable) this.disturbances.push({ port, text: "the node closed a connection" });
    };
    node.once("end", noteClose).once("error", noteClose);
  }

  #gate(port: number): Transform {
    return new Transform({
      transform: (chunk: Buffer, _encoding, pass) => {
        if (this.#held === undefined && chunk.includes(MARK)) this.#held = { port, release: () => pass(null, chunk) };
        else pass(null, chunk);
      },
    });
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    // Errors need no handling: the socket closes, and its `close` listener then closes the paired socket.
    socket.on("error", () => undefined);
    return socket.once("close", () => {
      this.#sockets.delete(socket);
      this.#portOf.delete(socket);
    });
  }
}
