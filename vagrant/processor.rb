# Decides whether libvirt runs the machines on this machine's processor, or emulates one.
class Processor
  def initialize(cpuinfo: File.file?("/proc/cpuinfo") ? File.read("/proc/cpuinfo") : "",
                 has_device: File.exist?("/dev/kvm"), is_arm: RUBY_PLATFORM.match?(/aarch64|arm64/))
    @is_arm = is_arm
    # libvirt's daemon opens the device, so the user needs no access to it. On x86-64, it can exist without the means to work.
    @kvm = has_device && (is_arm || cpuinfo.match?(/\b(vmx|svm)\b/))
  end

  def kvm?
    @kvm
  end

  def emulated_model
    @is_arm ? "cortex-a57" : "qemu64"
  end
end
