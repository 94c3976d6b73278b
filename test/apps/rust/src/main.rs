//! A shop on redis-rs with a pool: a cache, a pipeline, a transaction, a script, a stream, a blocking pop, pub/sub and a scan.

use redis::streams::{StreamReadOptions, StreamReadReply};
use redis::{Client, Commands, Script};
use std::{collections::BTreeSet, error::Error, time::Duration};

type Pool = r2d2::Pool<Client>;
type Outcome = Result<(), Box<dyn Error>>;

fn trade(pool: &Pool, half: i64) -> Outcome {
    let (mut redis, mut other) = (pool.get()?, pool.get()?);
    let page = format!("rs:page:{half}");
    let () = redis.set_ex(&page, "html", 600)?;
    assert_eq!(other.get::<_, String>(&page)?, "html");
    let mut pipeline = redis::pipe();
    for _ in 0..100 {
        pipeline.incr("rs:visits", 1);
    }
    assert_eq!(pipeline.query::<Vec<i64>>(&mut *redis)?[99], 100 * half);

    let mut attempts = 0;
    let (_,): (i64,) = redis::transaction(&mut *redis, &["rs:alice", "rs:bob"], |redis, pipe| {
        let balance: i64 = redis.get("rs:alice")?;
        attempts += 1;
        if attempts == 1 {
            let () = other.incr("rs:alice", 1)?;
        }
        pipe.set("rs:alice", balance - 10).ignore().incr("rs:bob", 10).query(redis)
    })?;
    assert_eq!(attempts, 2);
    let reserve = Script::new("redis.call('SADD', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])");
    assert_eq!(reserve.key("rs:stock").key("rs:buyers").arg(half).invoke::<i64>(&mut *redis)?, 5 - half);

    let id: String = redis.xadd("rs:orders", "*", &[("half", half)])?;
    let options = StreamReadOptions::default().group("packers", "one").block(5000);
    let read: StreamReadReply = other.xread_options(&["rs:orders"], &[">"], &options)?;
    assert_eq!(read.keys[0].ids[0].id, id);
    assert_eq!(other.xack::<_, _, _, i64>("rs:orders", "packers", &[id])?, 1);

    let popped = std::thread::spawn(move || other.brpop::<_, (String, i64)>(&["rs:urgent", "rs:mail"], 30.0));
    let () = redis.lpush("rs:mail", half)?;
    assert_eq!(popped.join().unwrap()?, ("rs:mail".to_string(), half));

    // A synchronous subscriber does not reconnect, so each half of the job opens a new one.
    let mut listener = pool.get()?;
    let mut subscriber = listener.as_pubsub();
    subscriber.set_read_timeout(Some(Duration::from_secs(30)))?;
    subscriber.subscribe("rs:news")?;
    assert_eq!(redis.publish::<_, _, i64>("rs:news", half)?, 1);
    assert_eq!(subscriber.get_message()?.get_payload::<i64>()?, half);
    Ok(())
}

/// Reports that the first half is done, makes a write while the leader is killed, and checks its effect.
fn write_through_kill(pool: &Pool) -> Outcome {
    println!("half done");
    std::io::stdin().read_line(&mut String::new())?;
    let written = pool.get()?.rpush::<_, _, i64>("rs:log", "in-flight");
    match &written {
        Ok(_) => println!("write ok"),
        Err(error) => println!("write failed: {error}"),
    }
    std::io::stdin().read_line(&mut String::new())?;
    let mut redis = pool.get()?;
    if written.is_err() {
        assert_eq!(redis.rpush::<_, _, i64>("rs:log", "in-flight")?, 1);
    }
    assert_eq!(redis.llen::<_, i64>("rs:log")?, 1);
    Ok(())
}

fn main() -> Outcome {
    let pool = Pool::builder().max_size(3).build(Client::open(std::env::var("REDIS_URL")?)?)?;
    let () = pool.get()?.mset(&[("rs:alice", 100), ("rs:bob", 0), ("rs:stock", 5)])?;
    let () = pool.get()?.xgroup_create_mkstream("rs:orders", "packers", "$")?;
    trade(&pool, 1)?;

    write_through_kill(&pool)?;

    trade(&pool, 2)?;
    let mut redis = pool.get()?;
    assert_eq!(redis.mget::<_, Vec<i64>>(&["rs:alice", "rs:bob", "rs:stock"])?, [82, 20, 3]);
    let pages = redis.scan_match("rs:page:*")?.collect::<Result<BTreeSet<String>, _>>()?;
    assert_eq!(Vec::from_iter(pages), ["rs:page:1", "rs:page:2"]);
    Ok(())
}
