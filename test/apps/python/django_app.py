"""Django's own Redis cache and that of django-redis, sessions in the cache, and a lock that is held through the kill."""

import django
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

from halves import URL, expect, until, write_through_kill

settings.configure(
    SECRET_KEY="for this test only",
    CACHES={
        "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL, "KEY_PREFIX": "own"},
        "extra": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL, "KEY_PREFIX": "extra"},
    },
)
django.setup()
own, extra = caches["default"], caches["extra"]


def use(cache, half):
    pages = {f"page:{half}:{n}": {"n": n} for n in range(20)}
    cache.set_many(pages, timeout=600)
    expect(dict(cache.get_many(pages)), pages)
    expect(cache.add("visits", 0, timeout=None), half == 1)
    expect(cache.incr("visits"), half)
    expect(cache.get_or_set("motto", f"half {half}", timeout=600), "half 1")
    expect(cache.touch(f"page:{half}:0", 1), True)
    until("a page to expire", lambda: not cache.has_key(f"page:{half}:0"))
    cache.delete_many([f"page:{half}:1", f"page:{half}:2"])
    expect(len(cache.get_many(pages)), 17)


use(own, 1)
use(extra, 1)
session = SessionStore()
session["user"] = "alice"
session.create()
lock = extra.lock("report", timeout=600)
expect(lock.acquire(), True)

write_through_kill(lambda: own.set("in-flight", 1, timeout=600), lambda: own.get("in-flight", 0))

use(own, 2)
use(extra, 2)
expect(SessionStore(session.session_key)["user"], "alice")
expect(extra.lock("report").acquire(blocking=False), False)
lock.release()
with extra.lock("report", blocking_timeout=5):
    expect(extra.delete_pattern("page:*"), 34)
own.clear()
expect((own.get("visits"), extra.get("visits")), (None, None))
