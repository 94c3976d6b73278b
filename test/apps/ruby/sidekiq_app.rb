# Sidekiq with a worker process: two queues, a bulk push, a scheduled job, the retry set, and the API of its dashboard.

require_relative "jobs"
require "sidekiq/api"

def wait_until(what)
  deadline = Time.now + 30
  until yield
    raise "waited in vain for #{what}" if Time.now > deadline
    sleep 0.1
  end
end

def expect(found, wanted)
  raise "found #{found.inspect}, wanted #{wanted.inspect}" unless found == wanted
end

def results(half) = Sidekiq.redis { |redis| redis.lrange("sidekiq-test:#{half}", 0, -1) }.map(&:to_i).sort

def run_jobs(half)
  Square.perform_bulk((0..17).map { |number| [half, number] })
  Square.set(queue: "urgent").perform_async(half, 18)
  Square.perform_in(0.5, half, 19)
  Broken.perform_async
  wait_until("20 results") { results(half).size >= 20 }
  expect(results(half), (0..19).map { |number| number * number })
  wait_until("the failed job") { Sidekiq::RetrySet.new.size == half }
end

$stdout.sync = true
puts "Sidekiq #{Sidekiq::VERSION}"
spawn("sidekiq", "-r", "./jobs.rb", "-c", "3", "-q", "urgent", "-q", "default", in: File::NULL)
run_jobs(1)
Square.perform_in(3600, 3, 7)

# No worker takes jobs from this queue.
parked = Sidekiq::Queue.new("parked")
write = -> { Square.set(queue: "parked").perform_async("in-flight", 0) }
puts "half done"
$stdin.gets
outcome = begin
  write.call
  "ok"
rescue StandardError => error
  "failed: #{error.message}"
end
puts "write #{outcome}"
$stdin.gets
unless outcome == "ok"
  expect(parked.size, 0)
  write.call
end
expect(parked.size, 1)
parked.clear

run_jobs(2)
Sidekiq::ScheduledSet.new.each(&:add_to_queue)
wait_until("the job that was scheduled before the kill") { results(3) == [49] }
wait_until("the worker's heartbeat to count all jobs") { Sidekiq::Stats.new.processed == 43 }
stats = Sidekiq::Stats.new
expect([stats.failed, stats.enqueued, stats.scheduled_size, stats.processes_size], [2, 0, 0, 1])
