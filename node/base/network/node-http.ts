/**
 * Exports parts of node:http without loading its WebSocket. An `import` of node:http reads every export, and the WebSocket export
 * loads a second HTTP client. That costs about 50 ms and 10 MB in each process and thread.
 */

export const { Agent, createServer, request } = process.getBuiltinModule("node:http");
