/**
 * The syntax of SUBSCRIBE, PUBLISH, PUBSUB and their variants for patterns and shard channels. SessionPubSub does the work.
 * Source: redis.io/docs/latest/commands, group pubsub.
 */

import type { Argv } from "../../../base/argv.ts";
import type { LaterReply } from "../../../commands/table/command.ts";
import type { ReadFlag } from "../../../commands/table/command-rows.ts";
import { CHANNEL } from "../../../commands/table/key-access.ts";
import { allKeys, oneKey } from "../../../commands/table/keys.ts";
import { wrongSubcommandText } from "../../../resp/error-texts.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";
import type { SubscriptionKind } from "../../../wire/bus/pubsub.ts";
import { refuseSentinelChannel } from "../../sentinel/channels.ts";
import { answerHelp, summarize } from "../help-reply.ts";
import { ANY_TIME, defineSessionCommands, type Execute } from "../session-rows.ts";

function viewsFrom(argv: Argv, first: number): Buffer[] {
  return Array.from({ length: argv.count - first }, (_, i) => argv.view(first + i));
}

function subscribe(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => {
    if (kind === "shard" && session.transaction.isExecuting) {
      return reply.error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
    }
    return session.pubsub.subscribe(kind, viewsFrom(argv, 1), reply);
  };
}

function unsubscribe(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => session.pubsub.unsubscribe(kind, viewsFrom(argv, 1), reply);
}

function publish(isSharded: boolean): Execute {
  return (session, argv, reply) => {
    const refusal = isSharded ? undefined : refuseSentinelChannel(session.access.table, argv.view(1));
    if (refusal !== undefined) return reply.error(refusal);
    const result = session.pubsub.publish({ isSharded, channel: argv.view(1), message: argv.view(2) });
    if (typeof result !== "object") return replyCount(reply, result);
    return result.then((count) => (later) => replyCount(later, count));
  };
}

function replyCount(reply: ReplyWriter, count: number | string): void {
  if (typeof count === "string") reply.error(count);
  else reply.integer(count);
}

function listChannels(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => {
    if (argv.count > 3) return reply.error(wrongSubcommandText(argv.text(1), "PUBSUB"));
    return session.pubsub.listNames(kind, argv.count === 3 ? argv.view(2) : undefined).then(replyNames);
  };
}

function replyNames(names: readonly string[] | string): LaterReply {
  return (reply) => {
    if (typeof names === "string") return reply.error(names);
    reply.array(names.length);
    for (const name of names) reply.bulk(Buffer.from(name, "latin1"));
  };
}

function countListeners(kind: SubscriptionKind): Execute {
  return (session, argv, reply) => {
    reply.array(2 * (argv.count - 2));
    for (const name of viewsFrom(argv, 2)) {
      reply.bulk(name);
      reply.integer(session.pubsub.countListeners(kind, name));
    }
  };
}

const FLAGS: readonly ReadFlag[] = ["pubsub", ...ANY_TIME];

const subcommands = defineSessionCommands("pubsub", [
  {
    name: "pubsub|channels",
    arity: -2,
    flags: FLAGS,
    execute: listChannels("channel"),
    traits: ["inScriptsWithTable"],
    docs: "2.8.0 | O(N) for N channels | Lists the channels that have listeners at any node.",
  },
  {
    name: "pubsub|numpat",
    arity: 2,
    flags: FLAGS,
    execute: (session, _argv, reply) => reply.integer(session.pubsub.countNames("pattern")),
    traits: ["inScriptsWithTable"],
    docs: "2.8.0 | O(1) | Counts the patterns that have listeners at any node.",
  },
  {
    name: "pubsub|numsub",
    arity: -2,
    flags: FLAGS,
    execute: countListeners("channel"),
    traits: ["inScriptsWithTable"],
    docs: "2.8.0 | O(N) for N channels | Counts the listeners of channels at all nodes.",
  },
  {
    name: "pubsub|shardchannels",
    arity: -2,
    flags: FLAGS,
    execute: listChannels("shard"),
    traits: ["inScriptsWithTable"],
    docs: "7.0.0 | O(N) for N channels | Lists the shard channels that have listeners at any node.",
  },
  {
    name: "pubsub|shardnumsub",
    arity: -2,
    flags: FLAGS,
    execute: countListeners("shard"),
    traits: ["inScriptsWithTable"],
    docs: "7.0.0 | O(N) for N channels | Counts the listeners of shard channels at all nodes.",
  },
]);

const help = answerHelp(
  "PUBSUB",
  summarize(subcommands, {
    channels: "[<pattern>]",
    numsub: "[<channel> ...]",
    shardchannels: "[<pattern>]",
    shardnumsub: "[<shardchannel> ...]",
  }),
);

/**
 * The pub/sub commands. Shard channels are declared as keys only because cluster clients route them like keys.
 * In fact, any node serves any channel.
 */
export const pubsubCommands = [
  ...subcommands,
  ...defineSessionCommands("pubsub", [
    {
      name: "subscribe",
      arity: -2,
      flags: FLAGS,
      execute: subscribe("channel"),
      traits: ["forSubscribers", "waits", "usesChannels"],
      docs: "2.0.0 | O(N) for N channels | Listens to channels. Answered once every living node knows of it.",
    },
    {
      name: "psubscribe",
      arity: -2,
      flags: FLAGS,
      execute: subscribe("pattern"),
      traits: ["forSubscribers", "waits", "usesChannelPatterns"],
      docs: "2.0.0 | O(N) for N patterns | Listens to the channels that match patterns.",
    },
    {
      name: "ssubscribe",
      arity: -2,
      flags: FLAGS,
      keys: allKeys(CHANNEL),
      execute: subscribe("shard"),
      traits: ["forSubscribers", "waits", "usesChannels"],
      docs: "7.0.0 | O(N) for N channels | Listens to shard channels, at any node.",
    },
    {
      name: "unsubscribe",
      arity: -1,
      flags: FLAGS,
      execute: unsubscribe("channel"),
      traits: ["forSubscribers", "waits"],
      docs: "2.0.0 | O(N) for N channels | Stops listening to channels, or to all of them.",
    },
    {
      name: "punsubscribe",
      arity: -1,
      flags: FLAGS,
      execute: unsubscribe("pattern"),
      traits: ["forSubscribers", "waits"],
      docs: "2.0.0 | O(N) for N patterns | Stops listening to patterns, or to all of them.",
    },
    {
      name: "sunsubscribe",
      arity: -1,
      flags: FLAGS,
      keys: allKeys(CHANNEL),
      execute: unsubscribe("shard"),
      traits: ["forSubscribers", "waits"],
      docs: "7.0.0 | O(N) for N channels | Stops listening to shard channels, or to all of them.",
    },
    {
      name: "publish",
      arity: 3,
      flags: [...FLAGS, "fast"],
      execute: publish(false),
      traits: ["pausedAsWrite", "usesChannel"],
      docs: "2.0.0 | O(N+M) for N listeners and M patterns | Sends a message to a channel's listeners at all nodes, and counts them.",
    },
    {
      name: "spublish",
      arity: 3,
      flags: [...FLAGS, "fast"],
      keys: oneKey(CHANNEL),
      execute: publish(true),
      traits: ["pausedAsWrite", "usesChannel"],
      docs: "7.0.0 | O(N) for N listeners | Sends a message to a shard channel's listeners at all nodes, and counts them.",
    },
    {
      name: "pubsub|help",
      arity: 2,
      flags: ANY_TIME,
      execute: help,
      traits: ["inScripts"],
      docs: "6.2.0 | O(1) | Lists the subcommands.",
    },
  ]),
];
