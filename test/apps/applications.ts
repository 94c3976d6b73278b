/** The applications of `make apps`. They share one table, so each has key names of its own, and one that flushes has a database. */

import type { Language } from "./languages.ts";

export interface Application {
  readonly name: string;
  readonly language: Language;
  /** The file or class that its language runs. */
  readonly main: string;
  /** The number at the end of its URL. */
  readonly database?: number;
  /** Its write in flight is a broadcast, which no node forwards to the leader. */
  readonly storesNothing?: boolean;
}

export const APPLICATIONS: readonly Application[] = [
  { name: "ioredis", language: "javascript", main: "ioredis.js" },
  { name: "node-redis", language: "javascript", main: "node-redis.js" },
  { name: "bullmq", language: "javascript", main: "bullmq.js" },
  { name: "rate-limiter-flexible", language: "javascript", main: "rate-limiter.js" },
  { name: "redlock", language: "javascript", main: "redlock.js" },
  { name: "socket.io", language: "javascript", main: "socket-io.js", storesNothing: true },
  { name: "redis-py", language: "python", main: "redis_py_app.py" },
  { name: "celery", language: "python", main: "celery_app.py", database: 1 },
  { name: "rq", language: "python", main: "rq_app.py" },
  { name: "django", language: "python", main: "django_app.py", database: 2 },
  { name: "sidekiq", language: "ruby", main: "sidekiq_app.rb" },
  { name: "go-redis", language: "go", main: "./shop", database: 1 },
  { name: "redis-rs", language: "rust", main: "target/debug/shop" },
  { name: "lettuce", language: "java", main: "LettuceApp" },
  { name: "spring-session", language: "java", main: "SpringSessionApp" },
];
