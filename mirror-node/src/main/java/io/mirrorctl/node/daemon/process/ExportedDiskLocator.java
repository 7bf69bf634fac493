package io.mirrorctl.node.daemon.process;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.DiskSearchPatterns;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * A locator for exported disks that are configured under a kernel name such as {@code /dev/sdb},
 * which may refer to another disk after a reboot. It records which disk the name stood for, and
 * later finds that disk under its current name. All other names are used as they are.
 *
 * <p>Threading: one thread at a time for each configured name. Methods read disks.
 *
 * @param stateDirectory the program's state directory
 */
public record ExportedDiskLocator(
    Path stateDirectory, PersistentDeviceNameResolver names, Env env) {
  /**
   * The properties by which a disk is recognized.
   *
   * @param member the device UUID in the disk's superblock, if it has a superblock
   * @param idLink the disk's link in {@code /dev/disk/by-id}
   * @param pathLink the link in {@code /dev/disk/by-path} of the port to which it is connected
   */
  record Identity(
      Optional<UUID> member, Optional<String> idLink, Optional<String> pathLink, long sizeBytes) {}

  /** Creates a locator for the disks of this host. */
  public ExportedDiskLocator(Path stateDirectory, Env env) {
    this(stateDirectory, PersistentDeviceNameResolver.HOST, env);
  }

  /**
   * Returns the current path of the disk that was recorded for a name, or the name itself if no
   * disk was recorded.
   *
   * @throws IOException if the recorded disk is missing or cannot be told from another disk
   */
  public Path locate(Path configured) throws IOException {
    Optional<Identity> recorded = read(configured);
    if (recorded.isEmpty()) {
      return configured;
    }
    Identity identity = recorded.get();
    Optional<Path> byId = identity.idLink().flatMap(this::target);
    return identity
        .member()
        .flatMap(member -> findMember(member, byId.orElse(configured)))
        .or(() -> byId)
        .or(() -> findBlank(identity, configured))
        .orElseThrow(() ->
            new CommandException(
                ExitCode.FAILED,
                ("the disk that was exported as %1$s is missing or cannot be identified, and that"
                        + " name may now refer to another disk; connect the disk again. To export"
                        + " the disk that is now %1$s instead, delete %2$s")
                    .formatted(configured, file(configured).path())));
  }

  private Optional<Path> target(String link) {
    return Optional.of(Path.of(names.currentName(link))).filter(Files::exists);
  }

  private Optional<Path> findMember(UUID member, Path likely) {
    if (DiskOpener.DEFAULT
        .readSuperblock(likely.toString())
        .filter(superblock -> superblock.deviceUuid().equals(member))
        .isPresent()) {
      return Optional.of(likely);
    }
    // In a container, the device files need not have the names that the kernel lists.
    List<String> patterns = new ArrayList<>(List.of(names.pattern(likely.toString())));
    patterns.addAll(names.blockDevices());
    Map<Object, String> devices = new LinkedHashMap<>();
    DiskSearchPatterns.expand(patterns).forEach(disk -> devices.putIfAbsent(device(disk), disk));
    return new MemberDiskScanner(List.copyOf(devices.values()), DiskOpener.DEFAULT, env)
        .find(member)
        .map(disk -> Path.of(names.currentName(disk)));
  }

  /** Returns a key that is equal for all device files of one device. */
  private static Object device(String disk) {
    try {
      return Files.isRegularFile(Path.of(disk))
          ? disk
          : Files.getAttribute(Path.of(disk), "unix:rdev");
    } catch (IOException e) {
      return disk; // The device has disappeared in the meantime.
    }
  }

  /** Finds a disk that has neither a superblock nor an ID, by its port and its size. */
  private Optional<Path> findBlank(Identity identity, Path configured) {
    if (identity.member().isPresent() || identity.idLink().isPresent()) {
      return Optional.empty();
    }
    Optional<Path> candidate =
        identity.pathLink().isPresent()
            ? target(identity.pathLink().get())
            : Optional.of(configured);
    if (candidate.isEmpty()) {
      return candidate;
    }
    try {
      Identity found = identify(candidate.get());
      return candidate.filter(
          _ -> found.member().isEmpty() && found.sizeBytes() == identity.sizeBytes());
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /** Returns whether the name is a kernel name for which no disk has been recorded yet. */
  public boolean isUnrecorded(Path configured) throws IOException {
    return needsRecord(configured) && read(configured).isEmpty();
  }

  /**
   * Durably records that a name stands for the disk that is now at {@code current}.
   *
   * @return whether the disk can be told from a blank disk of the same size
   */
  public boolean record(Path configured, Path current) throws IOException {
    if (!needsRecord(configured)) {
      return true;
    }
    Identity identity = identify(current);
    write(configured, identity);
    return identity.member().isPresent()
        || identity.idLink().isPresent()
        || identity.pathLink().isPresent();
  }

  /** Deletes the record of a name, which then stands for whichever disk has it. */
  public void forget(Path configured) throws IOException {
    if (needsRecord(configured)) {
      file(configured).delete();
    }
  }

  private Identity identify(Path disk) throws IOException {
    try (BlockDevice device =
        DiskOpener.DEFAULT.open(disk.toString(), new DeviceAccess.ReadOnly())) {
      return new Identity(
          DiskOpener.readSuperblock(device).map(Superblock::deviceUuid),
          names.findByIdLink(disk),
          names.findByPathLink(disk),
          device.sizeBytes());
    }
  }

  private boolean needsRecord(Path configured) {
    return names.isKernelAssigned(configured.toString());
  }

  private StateFile file(Path configured) {
    return new StateFile(
        stateDirectory.resolve("exports").resolve(configured.getFileName()),
        StateFile.FailurePolicy.RESERVE_SPACE);
  }

  private Optional<Identity> read(Path configured) throws IOException {
    if (!needsRecord(configured)) {
      return Optional.empty();
    }
    StateFile file = file(configured);
    try {
      Optional<String> text = file.read();
      return text.isEmpty()
          ? Optional.empty()
          : Optional.of(VersionedJsonCodec.decode(text.get(), Identity.class));
    } catch (IOException e) {
      throw new IOException(
          "%s cannot be read: %s; check that %s is the disk to export, and delete the file"
              .formatted(file.path(), e.getMessage(), configured),
          e);
    }
  }

  private void write(Path configured, Identity identity) throws IOException {
    StateFile file = file(configured);
    String text = VersionedJsonCodec.encode(identity);
    if (!Files.exists(file.path()) || !file.read().equals(Optional.of(text))) {
      file.createDirectories();
      file.write(text);
    }
  }
}
