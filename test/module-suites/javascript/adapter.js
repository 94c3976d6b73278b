// Replaces node-redis's test-utils, which would start a server in Docker. It only collects the test cases that need a server.

export const cases = [];

export const GLOBAL = { SERVERS: { OPEN: { clientOptions: {} } } };

export default {
  testWithClient: (title, run, options) => cases.push({ title, run, options }),
  // Ignores the server version range, so that every case runs.
  testWithClientIfVersionWithinRange: (_range, title, run, options) => cases.push({ title, run, options }),
};

// The specs import these names, but use them only in cases that need no server, which are not run.
export const parseArgs = undefined;
export const RedisJSON = undefined;
