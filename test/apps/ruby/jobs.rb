# The jobs of sidekiq_app.rb, which its worker process loads.

require "sidekiq"

Redis.silence_deprecations = true if defined?(Redis)

# By default, Sidekiq polls for scheduled jobs every five seconds, and waits at least ten before its first poll.
(Sidekiq.respond_to?(:options) ? Sidekiq.options : Sidekiq.default_configuration)[:poll_interval_average] = 0.5

class Square
  include Sidekiq::Job

  def perform(half, number)
    Sidekiq.redis { |redis| redis.rpush("sidekiq-test:#{half}", number * number) }
  end
end

class Broken
  include Sidekiq::Job
  sidekiq_retry_in { 3600 }

  def perform = raise("this job always fails")
end
