package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Trims mounted file systems. Only child processes touch a file system, so the caller can abandon
 * one that has stalled. They keep it busy, so {@link DeviceUnmounter} cancels them from whichever
 * process unmounts it. A trim can be killed at any time without harm.
 */
public final class FileSystemTrimmer {
  /** The environment variable by which the processes of a trim are recognized. */
  private static final String MARKER = "MIRRORCTL_TRIM";

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final Duration TRIM_TIMEOUT = Duration.ofHours(2);
  private static final Duration CANCEL_TIMEOUT = Duration.ofSeconds(10);
  private static final Duration SYNC_TIMEOUT = Duration.ofMinutes(10);
  private static final long SLICE_BYTES = 1L << 30;
  private static final int STATUS_KILLED = 137;
  private static final Pattern OLDER_THAN_6_6 = Pattern.compile("[0-5]\\.|6\\.[0-5]\\b");
  private static final Pattern OLDER_THAN_6_10 = Pattern.compile("[0-5]\\.|6\\.\\d\\b");

  /**
   * The working directory pins the file system whose device has been checked. The sync commits the
   * journal, without which recently freed blocks are skipped.
   */
  private static final String PREPARE =
      """
      directory=$1 device=$2 slice=$3 offset=0
      cd "$directory"
      [ "$(mountpoint -d .)" = "$device" ] || { echo "it is no longer visible there"; exit 1; }
      sync -f .
      """;

  private static final String TRIM_IN_SLICES =
      """
      size=$(($(stat -f -c '%b * %S' .)))
      while [ $((size - offset)) -gt "$slice" ]; do
        fstrim -o $offset -l "$slice" .
        offset=$((offset + slice))
      done
      exec fstrim -o $offset .
      """;

  /**
   * Before Linux 6.6, XFS locks an allocation group until it has discarded all of its free extents
   * in the requested range, one at a time. This script therefore lists the free extents, and trims
   * ranges with at most 32 of them, or about 1 GiB, with pauses in between. The minimum length
   * limits the number of ranges, and ends the kernel's search in each of them early. The first
   * fstrim avoids the listing if the device cannot trim.
   */
  private static final String TRIM_IN_BATCHES =
      """
      min=262144
      fstrim -m $min -l "$(stat -f -c %S .)" .
      ranges=$(xfs_io -r -c 'fsmap -d -m' . | awk -F, -v min=$min '
        function emit() {
          if (count) printf "%.0f:%.0f\\n", start * 512, (end - start) * 512
          count = bytes = 0
        }
        $6 == "special_0:1" && $NF * 512 >= min {
          if (count == 32 || bytes + $NF * 512 > 2 ^ 30) emit()
          if (!count++) start = $4
          end = $5 + 1
          bytes += $NF * 512
        }
        END { emit() }')
      [ -n "$ranges" ] || exec fstrim -m $min .
      for range in $ranges; do
        fstrim -m $min -o "${range%:*}" -l "${range#*:}" .
        sleep 0.1
      done
      """;

  /** The result of a trim that has not failed. */
  public enum Outcome {
    TRIMMED,
    /** The file system is read-only, or it or its device cannot trim. */
    UNSUPPORTED,
    /** The file system is being unmounted. */
    CANCELLED
  }

  private FileSystemTrimmer() {}

  /**
   * Returns one mount of each file system on an attached device. A cluster file system is omitted,
   * because all its hosts would trim it. A snapshot is omitted, because it never changes.
   */
  public static List<MountPoint> fileSystemsOf(AttachmentStateRecord attachment)
      throws IOException {
    Map<String, MountPoint> oldest = new LinkedHashMap<>();
    if (!attachment.shared() && !attachment.isSnapshot() && attachment.device().isPresent()) {
      BlockDeviceBackend.mounts(attachment.device().get())
          .forEach(mount -> oldest.put(mount.device(), mount));
    }
    return List.copyOf(oldest.values());
  }

  /**
   * Discards the unused blocks of a file system.
   *
   * @param isStalled tells whether the device's requests wait, without accessing the device
   * @throws IOException if the trim fails or times out, or if the device is or becomes stalled
   */
  public static Outcome trim(MountPoint mount, Await.Task<Boolean> isStalled, Env env)
      throws IOException, InterruptedException {
    if (mount.options().startsWith("ro")) {
      return Outcome.UNSUPPORTED;
    }
    checkNotStalled(isStalled);
    Process process = command(mount, System.getProperty("os.version", "")).start();
    try {
      long deadline = env.millis() + TRIM_TIMEOUT.toMillis();
      while (!process.waitFor(POLL_INTERVAL)) {
        checkNotStalled(isStalled);
        if (env.millis() > deadline) {
          throw new IOException(
              "the trim has not finished within %d hours; check the disks, or run fstrim yourself"
                  .formatted(TRIM_TIMEOUT.toHours()));
        }
      }
      return outcomeOf(process);
    } finally {
      if (process.isAlive()) {
        List<ProcessHandle> children = process.descendants().toList();
        process.destroyForcibly();
        children.forEach(ProcessHandle::destroyForcibly);
      }
    }
  }

  /** Returns the command that trims a file system on the given version of Linux. */
  static ProcessBuilder command(MountPoint mount, String kernel) {
    boolean locksGroups = mount.type().equals("xfs") && OLDER_THAN_6_6.matcher(kernel).lookingAt();
    ProcessBuilder builder =
        ExternalProgramRunner.builder(
            List.of(
                "sh",
                "-ec",
                PREPARE + (locksGroups ? TRIM_IN_BATCHES : TRIM_IN_SLICES),
                "trim",
                mount.path().toString(),
                mount.device(),
                Long.toString(sliceBytes(mount, kernel))));
    builder.environment().put(MARKER, "1");
    return builder;
  }

  /**
   * A trim can be killed only between free extents, which reach 1 TiB on XFS. Slices shorten them,
   * but older kernels would discard a whole extent again for each slice that overlaps it.
   */
  private static long sliceBytes(MountPoint mount, String kernel) {
    return mount.type().equals("xfs") && !OLDER_THAN_6_10.matcher(kernel).lookingAt()
        ? SLICE_BYTES
        : Long.MAX_VALUE;
  }

  private static void checkNotStalled(Await.Task<Boolean> isStalled) throws IOException {
    if (isStalled.run()) {
      throw new IOException("its device is not serving requests; see mirrorctl status");
    }
  }

  private static Outcome outcomeOf(Process process) throws IOException {
    if (process.exitValue() == 0) {
      return Outcome.TRIMMED;
    } else if (process.exitValue() == STATUS_KILLED) {
      return Outcome.CANCELLED;
    }
    String output = new String(process.getInputStream().readAllBytes(), UTF_8).strip();
    // fstrim has no exit status for this case.
    if (output.contains("not supported")) {
      return Outcome.UNSUPPORTED;
    }
    throw new IOException(output);
  }

  /**
   * Kills the trims of the given mounts, and waits a limited time for them to exit. A sync exits
   * only when its data is written.
   *
   * @param waitsForSync tells whether to keep waiting for that, without accessing the device
   */
  static void cancel(List<MountPoint> mounts, Await.Task<Boolean> waitsForSync, Env env)
      throws IOException {
    long limit = env.millis() + SYNC_TIMEOUT.toMillis();
    List<Path> directories = mounts.stream().map(MountPoint::path).toList();
    long deadline = env.millis() + CANCEL_TIMEOUT.toMillis();
    while (!mounts.isEmpty() && env.millis() < deadline) {
      List<ProcessHandle> trims =
          ProcessHandle.allProcesses().filter(process -> isTrim(process, directories)).toList();
      if (trims.isEmpty()) {
        return;
      }
      trims.forEach(ProcessHandle::destroyForcibly);
      if (waitsForSync.run()) {
        deadline = Math.min(limit, env.millis() + CANCEL_TIMEOUT.toMillis());
      }
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while waiting for a trim to end");
      }
    }
  }

  private static boolean isTrim(ProcessHandle process, List<Path> directories) {
    Path proc = Path.of("/proc", Long.toString(process.pid()));
    try {
      // Reading the environment of an arbitrary program could wait for its stalled I/O.
      return directories.contains(Files.readSymbolicLink(proc.resolve("cwd")))
          && Files.readString(proc.resolve("comm"), ISO_8859_1)
              .matches("(sh|sync|fstrim|xfs_io|awk|sleep)\n")
          && Files.readString(proc.resolve("environ"), ISO_8859_1).contains(MARKER + "=1\0");
    } catch (IOException e) {
      return false; // The process has exited.
    }
  }
}
