package io.mirrorctl.cli.host;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.ArrayDetail;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The mdadm configuration that keeps Linux md from assembling mirrorctl's arrays. md assembles an
 * array at boot, and whenever a program closes a member to which it has written. mirrorctl could
 * then not open the disks.
 *
 * <p>Only a host on which mirrorctl is installed is changed. Nothing here fails a command: if a
 * step is impossible, a note tells the operator how to perform it.
 *
 * <p>Threading: one thread per process. File locks exclude other processes.
 *
 * @param notes receives notes for the operator
 */
public record MdadmAutoAssemblyExclusion(HostSystem host, Consumer<String> notes) {
  /** The unit that runs {@code mirrorctl protect-disks}. */
  static final String UNIT = "mirrorctl-protect-disks.service";

  private static final String DEBIAN_FILE = "/etc/mdadm/mdadm.conf";
  private static final String UPSTREAM_FILE = "/etc/mdadm.conf";
  private static final String UPDATE_INITRAMFS = "/usr/sbin/update-initramfs";
  private static final String CONFIGURATION_LOCK = "/run/mirrorctl-mdadm.lock";
  private static final String DPKG_LOCK = "/var/lib/dpkg/lock-frontend";

  /** A file that exists while the initramfs lacks a change. It names the latest excluded array. */
  private static final String INITRAMFS_OUTDATED =
      HostSystem.STATE_DIRECTORY + "/initramfs-outdated";

  /** Returns the configuration of the running system, with notes that go to a console. */
  public static MdadmAutoAssemblyExclusion local(Console console) {
    return new MdadmAutoAssemblyExclusion(HostSystem.local(), note -> console.note("%s", note));
  }

  /** Returns whether an array has a member that md could claim. */
  public static boolean hasBlockDevice(ArrayDetail array) {
    return array.members().stream().anyMatch(member -> isBlockDevice(member.path()));
  }

  /** Returns whether a disk is a local block device, which md could claim. */
  public static boolean isBlockDevice(String disk) {
    return !NbdUri.hasNbdScheme(disk)
        && Files.exists(Path.of(disk))
        && !Files.isRegularFile(Path.of(disk));
  }

  /** Returns whether mirrorctl is installed on the host, by the package or by {@code setup}. */
  public boolean managesHost() {
    return Files.isDirectory(host.path("/etc/mirrorctl"));
  }

  /**
   * Makes mdadm ignore an array, with immediate effect except in the initramfs. If mdadm is
   * installed later, it finds the exclusion. An array that md is running is never excluded, because
   * it might hold the root file system.
   *
   * @return false if the operator has to act, as a note explains
   */
  public boolean exclude(UUID array) {
    if (!managesHost()) {
      notes.accept(advice(array));
      return false;
    }
    try (FileChannel lock = FileChannel.open(host.path(CONFIGURATION_LOCK), CREATE, WRITE)) {
      var _ = lock.lock();
      if (changes(array, List.of()).isEmpty()) {
        return true;
      }
      var running =
          new MdadmConfigText(hasMdadm() ? host.query("mdadm", "--detail", "--scan") : "");
      if (running.lists(array)) {
        notes.accept(
            ("Linux md is running the array %s, so mdadm's configuration was not changed; if the"
                    + " array is meant for mirrorctl, stop it with mdadm --stop, and run mirrorctl"
                    + " protect-disks")
                .formatted(MdUuid.format(array)));
        return false;
      }
      if (hasMdadm()) {
        host.write(INITRAMFS_OUTDATED, MdUuid.format(array) + "\n");
      }
      for (var change : changes(array, running.arrayLines()).entrySet()) {
        Files.createDirectories(change.getKey().getParent());
        replace(change.getKey(), change.getValue().text());
      }
      notes.accept(
          "added this line to %s, so that Linux does not assemble the array: %s"
              .formatted(files().getFirst(), MdadmConfigText.ignoreLine(array)));
      if (isContainer()) {
        notes.accept(
            "this is a container, so also add the line to mdadm.conf on its host, and update the"
                + " initramfs there: "
                + MdadmConfigText.ignoreLine(array));
      }
      return true;
    } catch (IOException e) {
      notes.accept("mdadm's configuration cannot be changed: %s; %s".formatted(e, advice(array)));
      return false;
    }
  }

  /** Replaces one of mdadm's files, which other users may read, and keeps its mode. */
  private static void replace(Path file, String text) throws IOException {
    Files.setPosixFilePermissions(
        PrivateFiles.writeString(file.resolveSibling(file.getFileName() + ".new"), ""),
        Files.exists(file)
            ? Files.getPosixFilePermissions(file)
            : PosixFilePermissions.fromString("rw-r--r--"));
    SizeLimitedFileIo.replace(file, text.getBytes(ISO_8859_1));
  }

  /**
   * Excludes a new or newly remembered array. For a clustered array, which md does not assemble
   * automatically, the exclusion is only a precaution, so the operator is not asked to add it.
   */
  public void exclude(UUID array, boolean clustered) {
    if (!clustered || managesHost()) {
      var _ = exclude(array);
    }
  }

  private String advice(UUID array) {
    return "Linux starts this array automatically; to prevent that, update the initramfs after adding this line to %s: %s"
        .formatted(files().getFirst(), MdadmConfigText.ignoreLine(array));
  }

  /** Returns the new text of each file that must change. */
  private Map<Path, MdadmConfigText> changes(UUID array, List<String> runningArrays)
      throws IOException {
    Map<Path, MdadmConfigText> changes = new LinkedHashMap<>();
    for (String name : files()) {
      Path file = host.path(name);
      MdadmConfigText old = read(file);
      MdadmConfigText next = old.withoutAssemblyOf(array);
      if (old.arrayLines().isEmpty() && Files.exists(host.path(UPDATE_INITRAMFS))) {
        // Debian lists all arrays in the initramfs only while this file has no ARRAY line. After
        // ours, the array of the root file system needs a line of its own.
        for (String line : runningArrays) {
          next = next.withLine(line);
        }
      }
      if (!next.ignores(array)) {
        next = next.withLine(MdadmConfigText.ignoreLine(array));
      }
      if (!next.equals(old)) {
        changes.put(Files.exists(file) ? file.toRealPath() : file, next);
      }
      if (Files.isDirectory(host.path(name + ".d"))) {
        try (DirectoryStream<Path> parts =
            Files.newDirectoryStream(host.path(name + ".d"), "*.conf")) {
          for (Path part : parts) {
            MdadmConfigText text = read(part);
            if (!text.withoutAssemblyOf(array).equals(text)) {
              changes.put(part.toRealPath(), text.withoutAssemblyOf(array));
            }
          }
        }
      }
    }
    return changes;
  }

  /** Returns mdadm's configuration files. If both exist, the distribution decides which is read. */
  private List<String> files() {
    List<String> existing =
        Stream.of(DEBIAN_FILE, UPSTREAM_FILE)
            .filter(name -> Files.exists(host.path(name)))
            .toList();
    return !existing.isEmpty()
        ? existing
        : List.of(Files.exists(host.path("/etc/debian_version")) ? DEBIAN_FILE : UPSTREAM_FILE);
  }

  /** Reads a file in an encoding that preserves every byte. */
  private static MdadmConfigText read(Path file) throws IOException {
    return new MdadmConfigText(
        Files.exists(file) ? new String(SizeLimitedFileIo.read(file), ISO_8859_1) : "");
  }

  private boolean isContainer() {
    return Stream.of("/.dockerenv", "/run/.containerenv", "/var/run/secrets/kubernetes.io")
        .anyMatch(marker -> Files.exists(host.path(marker)));
  }

  private boolean hasMdadm() {
    return Stream.of("/sbin", "/usr/sbin", "/usr/bin")
        .anyMatch(directory -> Files.exists(host.path(directory + "/mdadm")));
  }

  /**
   * Copies new exclusions into the initramfs, if there are any. This can take a minute. An update
   * that fails or is interrupted is repeated by the next call.
   *
   * @return false if the update has failed, as a note explains
   */
  public boolean updateInitramfs() {
    return updateInitramfs(false);
  }

  /**
   * Works like {@link #updateInitramfs()}, but leaves the update to systemd instead of waiting for
   * a package manager.
   */
  public void updateInitramfsOrDefer() {
    var _ = updateInitramfs(host.runsSystemd());
  }

  private boolean updateInitramfs(boolean mayDefer) {
    try {
      if (!Files.exists(host.path(INITRAMFS_OUTDATED))) {
        return true;
      }
      if (!Files.exists(host.path(UPDATE_INITRAMFS))) {
        notes.accept(
            "if the initramfs of this host assembles md arrays, rebuild it, for example with"
                + " dracut --force or mkinitcpio -P");
        Files.deleteIfExists(host.path(INITRAMFS_OUTDATED));
      } else if (System.getenv("DPKG_MAINTSCRIPT_PACKAGE") != null) {
        runUpdateInitramfs(); // dpkg holds its lock, and runs the update as a trigger.
      } else {
        // Concurrent updates would write to the same file, and packages also run the update.
        try (FileChannel lock = FileChannel.open(host.path(DPKG_LOCK), CREATE, WRITE)) {
          if (lock.tryLock() == null) {
            notes.accept("the initramfs will be updated when the package manager has finished");
            if (mayDefer) {
              startUnit();
              return true;
            }
            var _ = lock.lock();
          }
          runUpdateInitramfs();
        }
      }
      return true;
    } catch (IOException e) {
      notes.accept(
          ("the initramfs was not updated, so Linux may claim the disks at the next boot: %s; remove"
                  + " the cause, and run mirrorctl protect-disks")
              .formatted(e.getMessage()));
      return false;
    }
  }

  private void runUpdateInitramfs() throws IOException {
    while (Files.exists(host.path(INITRAMFS_OUTDATED))) {
      Optional<String> latest = host.read(INITRAMFS_OUTDATED);
      notes.accept("updating the initramfs");
      host.run("update-initramfs", "-u");
      try (FileChannel lock = FileChannel.open(host.path(CONFIGURATION_LOCK), CREATE, WRITE)) {
        var _ = lock.lock();
        if (host.read(INITRAMFS_OUTDATED).equals(latest)) {
          SizeLimitedFileIo.delete(host.path(INITRAMFS_OUTDATED));
        }
      }
    }
  }

  /**
   * Has systemd exclude the arrays that this host starts or exports, and update the initramfs. This
   * method does not wait, and also works in a service that cannot write to {@code /etc}. Without
   * systemd, it excludes the given array itself.
   */
  public void excludeInBackground(UUID array) {
    if (!managesHost()) {
      return;
    }
    try {
      if (!host.runsSystemd()) {
        var _ = exclude(array) && updateInitramfs();
      } else if (!changes(array, List.of()).isEmpty()
          || Files.exists(host.path(INITRAMFS_OUTDATED))) {
        startUnit();
      }
    } catch (IOException e) {
      notes.accept(
          "Linux may claim the disks at the next boot, because %s; run mirrorctl protect-disks"
              .formatted(e.getMessage()));
    }
  }

  private void startUnit() throws IOException {
    // A run that is in progress might miss the latest change, so another one must follow it.
    host.systemd().run("restart", "--no-block", UNIT);
  }
}
