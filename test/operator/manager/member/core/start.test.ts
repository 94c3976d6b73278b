import { describe, expect, test } from "vitest";
import { chooseStart, configFileOf, joining } from "../../../../../operator/manager/member/core/start.ts";

describe("how a member of etcd starts", () => {
  test.each([
    [{ hasLog: true, isBootstrapped: true }, "resume"],
    [{ hasLog: true, isBootstrapped: false }, "resume"],
    [{ hasLog: false, isBootstrapped: false }, "bootstrap"],
    [{ hasLog: false, isBootstrapped: true }, "ask"],
  ])("the start mode depends on whether the member has a log and etcd is bootstrapped: %o gives %s", (facts, start) => {
    expect(chooseStart(facts)).toBe(start);
  });

  test("a joining member gets the current members as its initial-cluster", () => {
    const members = [
      { name: "a", peerUrls: ["http://a:2380"] },
      { name: "b", peerUrls: ["http://b:2380", "http://b2:2380"] },
    ];
    expect(joining({ name: "a", "initial-cluster": "old", "initial-cluster-state": "new" }, members)).toEqual({
      name: "a",
      "initial-cluster": "a=http://a:2380,b=http://b:2380,b=http://b2:2380",
      "initial-cluster-state": "existing",
    });
  });

  test("the config file has TLS settings in their own sections, and allowed host names as lists", () => {
    const flags = {
      name: "a",
      "quota-backend-bytes": 5,
      "cert-file": "c",
      "client-cert-auth": true,
      "client-cert-allowed-hostname": "x,y",
      "peer-cert-file": "p",
      "peer-cert-allowed-hostname": "z",
    };
    expect(JSON.parse(configFileOf(flags))).toEqual({
      name: "a",
      "quota-backend-bytes": 5,
      "client-transport-security": { "cert-file": "c", "client-cert-auth": true, "allowed-hostname": ["x", "y"] },
      "peer-transport-security": { "cert-file": "p", "allowed-hostname": ["z"] },
    });
  });
});
