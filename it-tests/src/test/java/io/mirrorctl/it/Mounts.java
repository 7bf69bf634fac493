package io.mirrorctl.it;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** The kernel's list of mounts. */
final class Mounts {
  private Mounts() {}

  /**
   * A shell for this script in a mount namespace of its own. The namespace drops its copies of the
   * tests' mounts first, as they would keep the devices of other tests in use.
   */
  static List<String> shellApart(String script) {
    String drop = "awk '$2 ~ /junit/ { print $2 }' /proc/mounts | xargs -r umount -lq; ";
    return List.of("unshare", "--mount", "sh", "-c", drop + script);
  }

  static boolean isMountPoint(Path path) {
    String wanted = path.toAbsolutePath().normalize().toString();
    try (var lines = Files.lines(Path.of("/proc/self/mounts"))) {
      return lines.anyMatch(line -> unescape(line.split(" ", 3)[1]).equals(wanted));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Takes a mount away, also one whose server is gone. Does nothing if there is none. */
  static void detach(Path path) {
    if (isMountPoint(path)) {
      Tool.of("umount", "--lazy", path).run();
    }
  }

  private static String unescape(String field) {
    return field.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\");
  }
}
