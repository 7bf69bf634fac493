package io.mirrorctl.attach;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Chooses the backend of a new attachment. A running attachment keeps its backend. FUSE is
 * preferred, because only a FUSE device can be failed while its supervisor and worker hang.
 *
 * <p>If a signal interrupts a program while the kernel's NBD client is sending that program's
 * write, the client can resume the request under another tag and then drop the device. Linux 6.14
 * fixed this defect (commit 8337b029f788, "nbd: fix partial sending"). An older version number does
 * not show whether a vendor has backported the fix, so all older kernels are treated as unsafe.
 */
public final class BlockDeviceBackendSelector {
  private static final int FIXED_MAJOR = 6;
  private static final int FIXED_MINOR = 14;

  /** Matches a kernel version. A release candidate might predate the fix. */
  private static final Pattern VERSION = Pattern.compile("(\\d{1,4})\\.(\\d{1,4})(.*\\brc\\d)?");

  private BlockDeviceBackendSelector() {}

  /**
   * Returns the requested backend, or the default backend of this host if none is requested.
   *
   * @param warnings receives a warning if NBD is requested and the kernel is not known to be safe
   * @throws CommandException if the requested backend is unavailable, or if none is requested and
   *     no safe one is available
   */
  public static BlockDeviceBackend select(
      Optional<BlockDeviceBackend> requested, Consumer<String> warnings) throws CommandException {
    if (requested.isPresent()) {
      BlockDeviceBackend _ = requested.get().requireAvailable();
    }
    return select(requested, System.getProperty("os.version"), BlockDeviceBackend::works, warnings);
  }

  static BlockDeviceBackend select(
      Optional<BlockDeviceBackend> requested,
      String kernel,
      Predicate<BlockDeviceBackend> works,
      Consumer<String> warnings)
      throws CommandException {
    boolean safe = isNbdSafe(kernel);
    BlockDeviceBackend backend = requested.isPresent() ? requested.get() : byDefault(works);
    if (backend == BlockDeviceBackend.NBD && !safe && requested.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          ("the NBD client of Linux %s may fail the device when a writing program receives a"
                  + " signal, and the alternative requires %s; run modprobe -a fuse loop, or upgrade"
                  + " to Linux %d.%d or later. If your kernel has the fix, use --via nbd")
              .formatted(kernel, BlockDeviceBackend.FUSE.requirements(), FIXED_MAJOR, FIXED_MINOR));
    }
    if (backend == BlockDeviceBackend.NBD && !safe) {
      warnings.accept(
          ("the NBD client of Linux %s may fail the device when a writing program receives a"
                  + " signal; upgrade to Linux %d.%d or later, or use --via fuse, which requires %s")
              .formatted(kernel, FIXED_MAJOR, FIXED_MINOR, BlockDeviceBackend.FUSE.requirements()));
    }
    return backend;
  }

  /**
   * Returns the backend for a snapshot. Only a loop device has a backing file, by which the rule in
   * {@code packaging/udev} tells a snapshot from its volume.
   *
   * @throws CommandException if NBD is requested, or if the host cannot create such a device
   */
  public static BlockDeviceBackend forSnapshot(Optional<BlockDeviceBackend> requested)
      throws CommandException {
    if (requested.equals(Optional.of(BlockDeviceBackend.NBD))) {
      throw new CommandException(
          ExitCode.USAGE,
          "--via nbd does not apply to a snapshot, because udev would mistake the device for the volume; omit it");
    }
    if (!BlockDeviceBackend.FUSE.works()) {
      throw new CommandException(
          ExitCode.FAILED,
          "this host cannot attach a snapshot, which requires %s; run modprobe -a fuse loop, or make a volume with mirrorctl create NAME --from VOLUME@NAME"
              .formatted(BlockDeviceBackend.FUSE.requirements()));
    }
    return BlockDeviceBackend.FUSE;
  }

  private static BlockDeviceBackend byDefault(Predicate<BlockDeviceBackend> works)
      throws CommandException {
    if (works.test(BlockDeviceBackend.FUSE)) {
      return BlockDeviceBackend.FUSE;
    }
    if (works.test(BlockDeviceBackend.NBD)) {
      return BlockDeviceBackend.NBD;
    }
    throw new CommandException(
        ExitCode.FAILED,
        "this host cannot attach an array as a block device; install %s, or %s"
            .formatted(
                BlockDeviceBackend.FUSE.requirements(), BlockDeviceBackend.NBD.requirements()));
  }

  private static boolean isNbdSafe(String kernel) {
    Matcher version = VERSION.matcher(kernel);
    if (!version.lookingAt()) {
      return false;
    }
    int major = Integer.parseInt(version.group(1));
    int minor = Integer.parseInt(version.group(2));
    int firstSafeMinor = version.group(3) == null ? FIXED_MINOR : FIXED_MINOR + 1;
    return major > FIXED_MAJOR || (major == FIXED_MAJOR && minor >= firstSafeMinor);
  }
}
