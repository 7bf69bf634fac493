package io.mirrorctl.core.block;

import com.google.common.base.Splitter;
import java.io.BufferedReader;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.opentest4j.TestAbortedException;

/** What tests need of the host: programs, and root for loop devices and mounts. */
public final class HostNeeds {
  private HostNeeds() {}

  /**
   * What to throw when a need is not met: on CI, where everything is installed, the test fails;
   * elsewhere it is skipped with this message.
   */
  public static RuntimeException unmet(String message) {
    if ("true".equals(System.getenv("CI"))) {
      throw new AssertionError(message);
    }
    return new TestAbortedException(message + "; sudo .ci/setup installs what the tests need");
  }

  /**
   * All that a test starts, also to clean up after itself, so that it is skipped before it begins.
   */
  public static void requirePrograms(String... names) {
    String path = System.getenv().getOrDefault("PATH", "") + ":/usr/sbin:/sbin";
    for (String name : names) {
      if (Splitter.on(':')
          .splitToStream(path)
          .noneMatch(directory -> Files.isExecutable(Path.of(directory, name)))) {
        throw unmet("there is no program " + name);
      }
    }
  }

  /** QEMU's driver for iSCSI is a package of its own. */
  public static void requireQemuWithIscsi() throws IOException {
    requirePrograms("qemu-img");
    Process qemu = new ProcessBuilder("qemu-img", "info", "iscsi:").start();
    try (BufferedReader errors = qemu.errorReader()) {
      if (errors.lines().anyMatch(line -> line.contains("Unknown protocol"))) {
        throw unmet("QEMU has no driver for iSCSI");
      }
    }
  }

  /** Loop devices and mounts are root's. */
  public static void requireRoot() {
    if (!"root".equals(System.getProperty("user.name"))) {
      throw unmet("needs root, this is " + System.getProperty("user.name"));
    }
  }
}
