/**
 * Makes a redis-server imitate the observed behaviour of the original Pika 3.5.5 and 4.0.1, as far as
 * `pika import` depends on it.
 * Pika 3 allows values of several types under one key. Here, the key `name#2` stands for a second value under `name`.
 */

import type { Rewrite } from "../backup/import-bench.ts";

const UNKNOWN = /^(DUMP|RESTORE|MEMORY|RENAME|RENAMENX|XGROUP|XREADGROUP|XCLAIM|XPENDING|XSETID)$/;

const PRELUDE = `
  local call, key = redis.call, ARGV[1]
  local function typeOf(name) return call('TYPE', name).ok end
  local function list(type, start)
    local names = {}
    for _, stored in ipairs(call('KEYS', '*')) do
      local name = stored:gsub('#2$', '')
      if typeOf(stored) == type and name >= start then names[#names + 1] = name end
    end
    table.sort(names)
    return names
  end
  local function scanx()
    local names, count = list(ARGV[1], ARGV[2]), tonumber(ARGV[4])
    return {names[count + 1] or '', {unpack(names, 1, math.min(count, #names))}}
  end
  local function length(command, type)
    for _, name in ipairs({key, key .. '#2'}) do
      if typeOf(name) == type then return call(command, name) end
    end
    return type == 'stream' and {err = 'ERR no such key'} or 0
  end
  local function expire(seconds)
    if typeOf(key) == 'stream' then return 0 end
    return call('EXPIRE', key, call('TIME')[1] + seconds < 2^31 and seconds or 0)
  end
`;

const REPLICATION_INFO = `
  local changes = redis.call('INFO', 'persistence'):match('rdb_changes_since_last_save:(%d+)')
  return 'role:master\\r\\ndb0 binlog_offset=0 ' .. changes .. ',safety_purge=none\\r\\n'`;

const OF_ALL_VERSIONS: Readonly<Record<string, string>> = {
  DBSIZE: "return 0",
  KEYS: "return list(ARGV[2], '')",
  SCANX: "return scanx()",
  PTTL: "return typeOf(key) == 'stream' and -2 or call('PTTL', key)",
  ZRANGE: "return call('ZRANGE', key, '(-inf', '+inf', 'BYSCORE', 'WITHSCORES')",
  // When APPEND creates a key, the original Pika's replicas get an empty value.
  APPEND: "return call('APPEND', key, typeOf(key) == 'none' and '' or ARGV[2])",
};

const OF_VERSION_3: Readonly<Record<string, string>> = {
  // This SCAN always skips streams. The real Pika 3 skips them only if a page ends with the last list.
  SCAN: `local page, names = call('SCAN', unpack(ARGV)), {}
    for _, name in ipairs(page[2]) do if typeOf(name) ~= 'stream' then names[#names + 1] = name end end
    return {page[1], names}`,
  TYPE: "return {ok = typeOf(key) == 'stream' and 'none' or typeOf(key)}",
  EXISTS: "return typeOf(key) == 'stream' and 0 or call('EXISTS', key)",
  HLEN: "return length('HLEN', 'hash')",
  XLEN: "return length('XLEN', 'stream')",
  EXPIRE: "return expire(tonumber(ARGV[2]))",
  PEXPIRE: "return expire(math.floor(ARGV[2] / 1000))",
};

const OF_VERSION_4: Readonly<Record<string, string>> = {
  TYPE: "return {ok = typeOf(key) == 'stream' and 'streams' or typeOf(key)}",
  SCANX: `local page = scanx()
    for index, name in ipairs(page[2]) do page[2][index] = name:match('^.*%z') or name end
    return page`,
  // On a replica of Pika 4, PEXPIRE deletes the key at once.
  PEXPIRE: "return expire(0)",
};

export function asPika(version: string): Rewrite {
  const scripts = { ...OF_ALL_VERSIONS, ...(version.startsWith("3") ? OF_VERSION_3 : OF_VERSION_4) };
  return ([name = "", ...rest]) => {
    if (name === "INFO" && rest[0] === "server") return ["ECHO", `pika_version:${version}\r\n`];
    if (name === "INFO" && rest[0] === "replication") return ["EVAL", REPLICATION_INFO, "0"];
    if (name === "CONFIG" && rest[1] === "write-binlog") return ["EVAL", "return {'write-binlog', 'yes'}", "0"];
    // Reject XINFO GROUPS and CONSUMERS.
    // The original Pika's code sends no reply to them, and reads past the end of their arguments.
    if (name === "XINFO" && rest[0] !== "STREAM") return ["NO-XINFO", ...rest];
    const script = scripts[name];
    if (script !== undefined) return ["EVAL", PRELUDE + script, "0", ...rest];
    return [UNKNOWN.test(name) ? `NO-${name}` : name, ...rest];
  };
}
