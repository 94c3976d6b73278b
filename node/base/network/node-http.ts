/**
 * Node's HTTP without its WebSocket. An `import` of node:http reads every export, and reading that one loads a whole second
 * HTTP client: some 50 ms and 10 MB in each process and thread.
 */

export const { Agent, createServer, request } = process.getBuiltinModule("node:http");
