# See ../applications.sh for the protocol.
require "sidekiq"
require "#{ENV["SENTINEL"]}/initializer.rb" if ENV["SENTINEL"]

class Task
  include Sidekiq::Worker

  def perform(task)
    if task.start_with?("held") && ENV["HELD"]
      File.write(ENV["HELD"], "#{task}\n", mode: "a")
      sleep # Sidekiq returns the job to its queue when the shutdown timeout has passed
    end
    sleep 0.01
    File.write(ENV.fetch("DONE"), "#{task}\n", mode: "a")
  end
end

if ARGV == ["send"]
  $stdout.sync = true
  $stdin.each_line(chomp: true) do |task|
    Task.perform_async(task)
    puts task
  rescue => e # the task may have been queued, so it may run twice
    warn e.message
    sleep 0.1
    retry
  end
end
