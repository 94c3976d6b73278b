import { expect, test } from "vitest";
import { krewManifest } from "../../packaging/krew-manifest.ts";

test("each platform has its own archive and checksum, below the given URL", () => {
  const archives = [
    { platform: "linux/amd64", sha256: "a" },
    { platform: "darwin/arm64", sha256: "b" },
  ];
  expect(krewManifest("0.3.0", "https://example.com/pika/", archives).spec).toMatchObject({
    version: "v0.3.0",
    platforms: [
      { uri: "https://example.com/pika/kubectl-pika-0.3.0-linux-amd64.tar.gz", sha256: "a", bin: "bin/pika" },
      { selector: { matchLabels: { os: "darwin", arch: "arm64" } }, sha256: "b" },
    ],
  });
});
