"""Checks that redis-om can save and fetch models. Its queries fail, because they need FT.SEARCH."""

import datetime

import pytest
from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, NotFoundError, get_redis_connection


class Address(EmbeddedJsonModel):
    city: str
    floor: int | None = None


class Customer(JsonModel, index=True):
    name: str = Field(index=True)
    visits: int
    balance: float
    joined: datetime.datetime
    tags: list[str]
    address: Address


class Product(HashModel, index=True):
    name: str
    stock: int
    price: float


def new_customer():
    return Customer(
        name='Zoë "Z" 李',
        visits=2**53 + 1,
        balance=10.0,
        joined=datetime.datetime(2024, 2, 29, 12, tzinfo=datetime.timezone.utc),
        tags=["new", ""],
        address=Address(city="Tromsø"),
    )


def new_product():
    return Product(name="Crème", stock=3, price=4.5)


each_model = pytest.mark.parametrize("create", [new_customer, new_product], ids=["JsonModel", "HashModel"])


@pytest.fixture(autouse=True)
def empty_table():
    get_redis_connection().flushdb()


@each_model
def test_save_and_fetch(create):
    saved = create().save()
    assert type(saved).get(saved.pk).model_dump() == saved.model_dump()


@each_model
def test_update(create):
    saved = create().save()
    saved.update(name="other")
    assert type(saved).get(saved.pk).name == "other"


@each_model
def test_save_many_and_list(create):
    models = [create() for _ in range(20)]
    model = type(models[0])
    model.add(models)
    assert sorted(model.all_pks()) == sorted(one.pk for one in models)


@each_model
def test_expire_and_delete(create):
    saved = create().save()
    model = type(saved)
    saved.expire(1000)
    assert model.db().ttl(saved.key()) > 0
    assert model.delete(saved.pk) == 1
    with pytest.raises(NotFoundError):
        model.get(saved.pk)


def test_find():
    saved = new_customer().save()
    assert Customer.find(Customer.name == saved.name).all() == [saved]
