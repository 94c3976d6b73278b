# The jobs of sidekiq_app.rb, which its worker process loads.

require "sidekiq"

Redis.silence_deprecations = true if defined?(Redis)

# Sidekiq looks for scheduled jobs every five seconds by default, and first after ten or more.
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
