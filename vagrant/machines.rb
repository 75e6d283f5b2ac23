# Decides which machines the Vagrantfile defines. Every command must see all that exist, whatever its environment.

require "fileutils"

class Machines
  # `ordeal run quickstart` needs this many.
  DEFAULT = 5
  # They have the addresses 192.168.56.101-254.
  ALLOWED = 1..154

  # The number of machines that a plain `vagrant up` starts, and the number to define.
  attr_reader :size, :defined

  def initialize(folder)
    state = ENV["VAGRANT_DOTFILE_PATH"].to_s
    state = File.expand_path(state.empty? ? ".vagrant" : state, folder)
    @file = File.join(state, "ordeal_size")
    is_up = ARGV.grep_v(/\A-/).first == "up"
    named = highest(ARGV) if is_up
    existing = highest(Dir.glob("*/*/id", base: File.join(state, "machines")).map { |path| path[%r{[^/]*}] })

    @size = requested || (existing ? [remembered || existing, named].compact.max : named) || DEFAULT
    @defined = [@size, named, existing].compact.max
    abort "There can be at most #{ALLOWED.max} machines, n1 to n#{ALLOWED.max}" unless ALLOWED.cover?(@defined)
    remember if is_up
  end

  private

  def highest(names)
    names.grep(/\An[1-9]\d*\z/).map { |name| name[1..].to_i }.max
  end

  def number(text)
    value = Integer(text, 10, exception: false)
    value if ALLOWED.cover?(value)
  end

  def requested
    text = ENV["NODES"].to_s
    return if text.empty?

    number(text) || abort("NODES is #{text.inspect}; expected a number from #{ALLOWED.min} to #{ALLOWED.max}")
  end

  # Lets `vagrant up` continue after an interruption, and replace a machine that was destroyed.
  def remembered
    number(File.read(@file)) if File.file?(@file)
  end

  def remember
    FileUtils.mkdir_p(File.dirname(@file))
    File.write(@file, "#{@size}\n")
  end
end
