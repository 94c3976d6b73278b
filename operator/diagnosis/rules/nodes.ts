/** Reports nodes that do not serve. Also reports drains and leader evictions, which the user may have forgotten to undo. Pure. */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { REPLACEMENT_FIELD, REPLACEMENT_OWNER, VOLUME_DRAIN_OWNER } from "../../../node/meta/api/replacement-api.ts";
import { describeBusy, describeBusyCause, type NodeBusy } from "../../../node/meta/reports/node-busy.ts";
import type { Member, RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";

export function findOutages({ nodes }: RuleInput): Finding[] {
  return nodes.flatMap((node) => {
    if (node.busy !== undefined) return [describeBlocked(node.name, node.busy)];
    if (node.isVolumeMissing) return [describeMissingVolume(node)];
    if (node.word === "down") return [describeDown(node)];
    return node.word === "starting" ? [describeStarting(node)] : [];
  });
}

function describeDown({ name, isAlive, isRelieved, leads }: Member): Finding {
  return makeFinding("NodeDown", {
    // Lower the severity to a warning if the node handed over all its slots before it went down.
    // Such a node was stopped on purpose.
    ...(isRelieved && leads === 0 && { severity: "warning" }),
    title: `${name} is down`,
    text: `${name} is down: ${isAlive ? "its peers cannot reach it" : "it sends no heartbeats"}`,
    remedy: "check its process or pod, read `pika logs`, and bring it back",
    nodes: [name],
    ...(leads > 0 && { slots: leads, figures: [`it still leads ${countOf(leads, "slot")}`] }),
  });
}

/** The command has the member's id, because its name passes to the empty node, which a repeated command must not retire. */
function describeMissingVolume({ id, name, replicas }: Member): Finding {
  return makeFinding("VolumeMissing", {
    title: `${name} lacks its volume`,
    text: `${name} started empty and is refused, because the adopted cluster has ${countOf(replicas, "replica")} on its earlier volume`,
    remedy: `give it that volume back. If the volume is lost, confirm that with \`pika retire ${id} --force\``,
    nodes: [name],
  });
}

function describeBlocked(name: string, busy: NodeBusy): Finding {
  const cause = describeBusyCause(busy);
  const ofCommand = "wait for the command to end, and split it into smaller ones in future";
  const isDisk = busy.isWritingLog || busy.isWaitingForDisk;
  const ofOther = isDisk ? "check the speed of its disk" : "if this repeats, check its CPU, its memory and its log";
  return makeFinding("NodeBusy", {
    title: `${name} is busy${cause === "" ? "" : `, blocked${cause}`}`,
    text: `${name} is busy: its thread is blocked${cause}, so its other commands wait`,
    remedy: busy.command === undefined || isDisk ? ofOther : ofCommand,
    nodes: [name],
    figures: [describeBusy(busy)],
  });
}

function describeStarting({ name }: Member): Finding {
  return makeFinding("NodeStarting", {
    title: `${name} is starting`,
    text: `${name} is starting, and serves once it has loaded its data`,
    remedy: "if that does not end, check its log",
    nodes: [name],
  });
}

export function findDrainsAndEvictions({ nodes }: RuleInput): Finding[] {
  return nodes.flatMap((node) => [
    ...(node.state === "draining" ? [describeDraining(node)] : []),
    ...(node.isRelieved && node.word === "ready" ? [describeEvicted(node)] : []),
  ]);
}

/**
 * The finding for a node that is being replaced automatically. If its replicas cannot move, a separate finding about blocked
 * moves says why.
 */
function describeReplacement(name: string, replicas: number): Finding {
  const progress =
    replicas > 0
      ? `${countOf(replicas, "replica")} must be rebuilt on other nodes`
      : "other nodes have all its replicas now";
  const ending =
    replicas > 0 ? `\`pika drain ${name} --cancel\` stops this` : `\`pika retire ${name}\` removes it for good`;
  return makeFinding("ReplacingNode", {
    title: `${name} ${replicas > 0 ? "is being" : "was"} replaced`,
    text: `${name} has been down for longer than ${REPLACEMENT_FIELD}: ${progress}`,
    remedy: `it is used again when it returns, also with an empty disk; ${ending}`,
    nodes: [name],
    ...(replicas > 0 && { action: { kind: "undoDrain", node: name } }),
  });
}

function describeDraining({ name, replicas, drainedBy }: Member): Finding {
  if (drainedBy === REPLACEMENT_OWNER) return describeReplacement(name, replicas);
  const title = `${name} is ${replicas > 0 ? "draining" : "drained"}`;
  const isForVolume = drainedBy === VOLUME_DRAIN_OWNER;
  return makeFinding("NodeDraining", {
    title,
    text: `${title}, and gets no new replicas`,
    remedy: isForVolume
      ? "the operator restarts it on a new volume, and then puts it back in use"
      : `\`pika drain ${name} --cancel\` puts it back in use`,
    nodes: [name],
    figures: [`it holds ${countOf(replicas, "replica")}`],
    ...(!isForVolume && { action: { kind: "undoDrain", node: name } }),
  });
}

function describeEvicted({ name, leads }: Member): Finding {
  const undo = `\`pika handover ${name} --undo\``;
  return makeFinding("LeadersEvicted", {
    title: `Leaders are evicted from ${name}`,
    text: `${name} hands over the slots that it leads`,
    remedy: `it leads its share again after a restart, or after ${undo}`,
    nodes: [name],
    action: { kind: "undoHandOver", node: name },
    ...(leads > 0 && {
      severity: "warning",
      title: `${name} is not safe to stop`,
      text: `${name} is not safe to stop: its hand-over is not complete, and the slots that it still leads would pause`,
      remedy: `wait until it leads none. A slot stays until it has an in-sync follower on a node that may lead. ${undo} ends the hand-over`,
      slots: leads,
      figures: [`it still leads ${countOf(leads, "slot")}`],
    }),
  });
}
