package io.mirrorctl.core.block;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * A search for the processes that hold a mirrorctl or QEMU lock on a file.
 *
 * <p>The kernel does not report which process holds a mirrorctl or QEMU file lock. The search must
 * therefore inspect the open files of processes, and a host may have a hundred thousand open files.
 * To save time, the search first checks whether the file is locked at all. The search then inspects
 * the processes of programs that are known to take these file locks. Other processes are inspected
 * only if none of the known programs holds the lock.
 */
final class FileLockHolderFinder {
  /** A process that holds a lock. */
  record Holder(String pid, String program) {
    boolean isThisProcess() {
      return pid.equals(Long.toString(ProcessHandle.current().pid()));
    }

    String description() {
      return isThisProcess() ? "this process itself" : "process %s (%s)".formatted(pid, program);
    }
  }

  private static final Splitter FIELDS = Splitter.on(' ').trimResults().omitEmptyStrings();

  private final Path proc;
  private final String inode;

  private FileLockHolderFinder(Path proc, long inode) {
    this.proc = proc;
    this.inode = ":" + inode;
  }

  /**
   * Returns the processes that hold a lock on the file.
   *
   * @param proc the mount point of the proc file system
   */
  static List<Holder> find(Path proc, long inode) {
    var holders = new FileLockHolderFinder(proc, inode);
    return holders.isLocked() ? holders.find() : List.of();
  }

  /**
   * Returns whether {@code /proc/locks} lists a mirrorctl or QEMU lock on the file. Also returns
   * true if {@code /proc/locks} is empty or unavailable.
   */
  private boolean isLocked() {
    String locks = DeviceHolderFinder.readOrEmpty(proc.resolve("locks"));
    return locks.isEmpty() || locks.lines().anyMatch(this::isClaim);
  }

  private List<Holder> find() {
    List<String> likely = new ArrayList<>();
    List<String> others = new ArrayList<>();
    for (String pid : DeviceHolderFinder.listNames(proc)) {
      if (Character.isDigit(pid.charAt(0))) {
        (isKnownLocker(program(pid)) ? likely : others).add(pid);
      }
    }
    List<Holder> found = holdersAmong(likely);
    return found.isEmpty() ? holdersAmong(others) : found;
  }

  private static boolean isKnownLocker(String program) {
    return program.equals("java") || program.startsWith("qemu") || program.equals("kvm");
  }

  private List<Holder> holdersAmong(List<String> pids) {
    return pids.stream().filter(this::holdsLock).map(pid -> new Holder(pid, program(pid))).toList();
  }

  private String program(String pid) {
    return DeviceHolderFinder.readOrEmpty(proc.resolve(pid).resolve("comm")).strip();
  }

  private boolean holdsLock(String pid) {
    Path process = proc.resolve(pid);
    for (String file : DeviceHolderFinder.listNames(process.resolve("fd"))) {
      if (hasPath(process.resolve("fd").resolve(file))
          && DeviceHolderFinder.readOrEmpty(process.resolve("fdinfo").resolve(file))
              .lines()
              .anyMatch(line -> line.startsWith("lock:") && isClaim(line.substring(5)))) {
        return true;
      }
    }
    return false;
  }

  /** Returns whether an open file has a path. Sockets and pipes have no path. */
  private static boolean hasPath(Path open) {
    try {
      return Files.readSymbolicLink(open).isAbsolute();
    } catch (IOException e) {
      return false; // The file has just been closed.
    }
  }

  /**
   * Returns whether a line of the kernel's lock table describes a mirrorctl or QEMU lock on the
   * file. An example of a line is {@code 1: OFDLCK ADVISORY WRITE -1 fe:00:1234 4611686018427387904
   * EOF}.
   */
  private boolean isClaim(String line) {
    if (!line.contains(inode)) {
      return false;
    }
    List<String> fields = FIELDS.splitToList(line.replace('\t', ' '));
    if (fields.size() < 8 || !fields.get(1).equals("OFDLCK") || !fields.get(5).endsWith(inode)) {
      return false;
    }
    long first = Long.parseLong(fields.get(6));
    return FileLocks.isInClaimRegion(first) || (first >= 100 && first < 300);
  }
}
