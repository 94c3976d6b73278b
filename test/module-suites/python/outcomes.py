"""A pytest plugin that writes each test's outcome as JSON to the file that the variable OUTCOMES names. suites.ts reads it."""

import json
import os
import re

# Tests to run although redis-py would skip them. It requires module version 99.99.99 or Redis 8.8 for them.
RUN_ANYWAY = re.compile(r"test_clear|test_toggle|test_json_set_fpha.*")

outcomes = {}


def pytest_collection_modifyitems(items):
    for item in items:
        if RUN_ANYWAY.fullmatch(item.originalname):
            item.own_markers = [mark for mark in item.own_markers if mark.name != "skipif"]


def pytest_runtest_logreport(report):
    # pytest reports a test's setup, call and teardown separately. The first report that is not a pass becomes the outcome.
    name = report.nodeid.removeprefix("tests/")
    if name not in outcomes or outcomes[name]["result"] == "passed":
        outcomes[name] = {"name": name, "result": report.outcome, "detail": report.longreprtext}


def pytest_sessionfinish():
    with open(os.environ["OUTCOMES"], "w") as file:
        json.dump(list(outcomes.values()), file)
