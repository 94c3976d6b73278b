/**
 * The applications of `make test-long PART=apps`. Many share a table, so each uses its own key names.
 * An application that flushes its database also needs a database number of its own.
 */

import { installS3Server } from "../support/backup/s3-server.ts";
import type { Language } from "./languages.ts";

export interface Application {
  readonly name: string;
  readonly language: Language;
  /** The file or class that is passed to the language's launcher. */
  readonly main: string;
  /** Installs a third-party program that `main` starts, and returns its path. `main` finds that path in PROGRAM. */
  readonly installProgram?: () => string;
  /** The database number in REDIS_URL. */
  readonly database?: number;
  /** Whether the write during the kill is a pub/sub broadcast, which no node forwards to the leader. */
  readonly storesNothing?: boolean;
  /**
   * How the application finds its table. By default, it uses the table `default` without a login.
   * - `standalone`: it logs in to the table `app`, which is Standalone and reports Redis 7.4.
   * - `sentinel`: it asks the nodes as Sentinels for the master of `app`, and connects to the master directly.
   * - `zone`: it is a cluster client with a cluster of its own, and follows the protocol of zones.ts.
   */
  readonly finds?: "standalone" | "sentinel" | "zone";
  /** Whether the client logs in to a Sentinel only after a NOAUTH error. Its cluster then has no open table `default`. */
  readonly needsNoAuth?: boolean;
}

export const APPLICATIONS: readonly Application[] = [
  { name: "ioredis", language: "javascript", main: "ioredis.js" },
  { name: "node-redis", language: "javascript", main: "node-redis.js" },
  { name: "bullmq", language: "javascript", main: "bullmq.js" },
  { name: "rate-limiter-flexible", language: "javascript", main: "rate-limiter.js" },
  { name: "redlock", language: "javascript", main: "redlock.js" },
  { name: "socket.io", language: "javascript", main: "socket-io.js", storesNothing: true },
  { name: "seaweedfs", language: "javascript", main: "seaweedfs.js", installProgram: installS3Server },
  { name: "redis-py", language: "python", main: "redis_py_app.py" },
  { name: "celery", language: "python", main: "celery_app.py", database: 1 },
  { name: "rq", language: "python", main: "rq_app.py" },
  { name: "django", language: "python", main: "django_app.py", database: 2 },
  { name: "sidekiq", language: "ruby", main: "sidekiq_app.rb" },
  { name: "go-redis", language: "go", main: "bin/shop", database: 1 },
  { name: "redis-rs", language: "rust", main: "target/debug/shop" },
  { name: "lettuce", language: "java", main: "LettuceApp" },
  { name: "spring-session", language: "java", main: "SpringSessionApp" },
  { name: "rueidis", language: "go", main: "bin/rueidis", finds: "standalone" },
  { name: "redisson", language: "java", main: "RedissonApp", finds: "standalone" },
  { name: "redis-py-cache", language: "python", main: "redis_py_cache.py", finds: "standalone" },
  { name: "jedis-cache", language: "java", main: "JedisCacheApp", finds: "standalone" },
  { name: "huey", language: "python", main: "huey_app.py", finds: "standalone" },
  { name: "glide-zones", language: "javascript", main: "glide-zones.js", finds: "zone" },
  { name: "rueidis-zones", language: "go", main: "bin/rueidis-zones", finds: "zone" },
  { name: "ioredis-sentinel", language: "javascript", main: "ioredis-sentinel.js", finds: "sentinel" },
  { name: "redis-py-sentinel", language: "python", main: "redis_py_sentinel.py", finds: "sentinel" },
  { name: "go-redis-sentinel", language: "go", main: "bin/sentinel", finds: "sentinel" },
  { name: "jedis-sentinel", language: "java", main: "SentinelApps$OnJedis", finds: "sentinel" },
  { name: "lettuce-sentinel", language: "java", main: "SentinelApps$OnLettuce", finds: "sentinel" },
  {
    name: "redisson-sentinel",
    language: "java",
    main: "SentinelApps$OnRedisson",
    finds: "sentinel",
    needsNoAuth: true,
  },
];
