# The default box. It is built from the recipe in box/ when the first machine is created, and cached.
#
#   ruby vagrant/default_box.rb        builds it ahead of time

require "digest"
require "fileutils"
require "rbconfig"

module DefaultBox
  RECIPE = File.join(__dir__, "box")
  FILES = { libvirt: "ordeal-debian12.box", virtualbox: "ordeal-debian12-virtualbox.box" }.freeze

  class Unavailable < StandardError; end

  class << self
    # Contains a digest of the recipe, so that a box from another recipe is never used. Git may add carriage returns.
    def box_name
      @box_name ||= begin
        files = Dir.children(RECIPE).grep_v(/\A[.#]|~\z/).select { |file| File.file?(File.join(RECIPE, file)) }.sort
        recipe = files.flat_map { |file| [file, File.binread(File.join(RECIPE, file)).delete("\r")] }
        "ordeal-debian12-#{Digest::SHA256.hexdigest(recipe.map(&:b).join("\0"))[0, 12]}"
      end
    end

    # Gives a machine its box, unless the machine exists: then it keeps the disk that it has.
    def provide(machine)
      return unless machine.state.id == :not_created

      provider = machine.provider_name.to_sym
      boxes = machine.env.boxes
      machine.box = exclusively do
        boxes.find(box_name, provider, ">= 0") || begin
          file = cached(provider)
          machine.ui.info("Adding the box #{box_name}")
          # libvirt keeps a copy of the disk for each name and version, so each build needs its own version.
          boxes.add(file, box_name, File.mtime(file).utc.strftime("%Y%m%d.%-H.%-M.%-S"), providers: [provider])
        end
      end
    rescue Unavailable => e
      raise Class.new(Vagrant::Errors::VagrantError) { error_message(e.message) }
    end

    def build_ahead
      exclusively { cached(:libvirt) }
    end

    private

    def cache
      home = ENV["XDG_CACHE_HOME"].to_s
      File.expand_path(File.join(home.empty? ? File.join(Dir.home, ".cache") : home, "ordeal", "box"))
    end

    # Excludes other threads and other processes.
    def exclusively
      FileUtils.mkdir_p(cache)
      File.open(File.join(cache, "lock"), File::RDWR | File::CREAT, 0o644) do |lock|
        lock.flock(File::LOCK_EX)
        yield
      end
    rescue SystemCallError => e
      raise Unavailable, "Cannot provide the default box: #{e.message}. Its cache is #{cache}; XDG_CACHE_HOME moves it."
    end

    # The file of the box, which is built if it is missing.
    def cached(provider)
      unless FILES.key?(provider)
        raise Unavailable, "The default box is for libvirt and VirtualBox. Set ORDEAL_BOX to a Debian 12 box for #{provider}."
      end

      folder = File.join(cache, box_name)
      file = File.join(folder, FILES[provider])
      build(folder, provider) unless File.file?(file)
      file
    end

    def build(folder, provider)
      system, processor = RbConfig::CONFIG.values_at("host_os", "host_cpu")
      raise Unavailable, <<~TEXT unless system.include?("linux") && processor == "x86_64"
        The default box can only be built on Linux on x86-64. Either set ORDEAL_BOX to a Debian 12 box that you have,
        or, if this machine can run x86-64 guests, build the box on a Linux machine:

          vagrant/box/build boxes

        Then copy boxes/#{FILES[provider]} to this machine, and run:

          vagrant box add --name #{box_name} #{FILES[provider]}
          vagrant up

        Ordeal itself runs only on Linux, and needs no Vagrant there. See "macOS and Windows" in docs/install.md.
      TEXT

      # Machines that start in parallel do not repeat a build that has failed or was interrupted.
      @failed ||= !run(File.join(RECIPE, "build"), folder)
      raise Unavailable, "The default box was not built: see above. To use another box, set ORDEAL_BOX." if @failed
    end

    # Vagrant's installer points PATH and the library paths at its own programs, which the build must not use.
    def run(*command)
      original = defined?(Vagrant) ? Vagrant.original_env.transform_keys(&:to_s) : {}
      Kernel.system({ "LD_LIBRARY_PATH" => nil }.merge(original), "bash", *command)
    end
  end
end

if $PROGRAM_NAME == __FILE__
  begin
    DefaultBox.build_ahead
  rescue DefaultBox::Unavailable => e
    abort e.message
  end
end
