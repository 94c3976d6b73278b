import { expect, test } from "vitest";
import { mayUseProxy } from "../../operator/manager-proxy.ts";

test.each([
  ["127.0.0.1:2379", "", false],
  ["localhost:2379", "", false],
  ["[::1]:2379", "", false],
  ["etcd.example.com:2379", "", true],
  ["etcd.example.com", "", true],
  ["etcd.example.com:2379", "other.example.com,10.0.0.0/8", true],
  ["etcd.example.com:2379", " *.example.com ,10.0.0.0/8", false],
  ["etcd.example.com:2379", ".EXAMPLE.com", false],
  ["etcd.example.com:2379", "etcd.example.com:2379", false],
  ["etcd.example.com:2379", "etcd.example.com:2380", true],
  ["10.1.2.3:2379", "10.0.0.0/8", false],
  ["10.1.2.3:2379", "*", false],
])(
  "an external etcd is proxied unless it is on loopback or matches NO_PROXY (%s, NO_PROXY=%j, proxied: %s)",
  (address, noProxy, expected) => {
    expect(mayUseProxy(address, { isManaged: false, noProxy })).toBe(expected);
  },
);

test("a managed etcd is never reached through a proxy", () => {
  expect(mayUseProxy("demo-etcd-0.demo-etcd.team.svc:2379", { isManaged: true, noProxy: "" })).toBe(false);
});
