"""Increments a key through redis-py, with only a password. test/programs/logins.test.ts runs it."""

import sys

import redis

HOST = "127.0.0.1"
mode, port, password = sys.argv[1], int(sys.argv[2]), sys.argv[3]
connect = {
    "plain": lambda: redis.Redis(HOST, port, password=password),
    "url": lambda: redis.from_url(f"redis://:{password}@{HOST}:{port}"),
    "cluster": lambda: redis.RedisCluster(HOST, port, password=password),
    "sentinel": lambda: redis.Sentinel(
        [(HOST, port)], sentinel_kwargs={"password": password}, password=password
    ).master_for("single"),
}[mode]
print(connect().incr("count"))
