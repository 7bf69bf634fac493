package io.mirrorctl.core.block;

import com.google.common.base.Splitter;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.lang.foreign.Arena;
import java.lang.foreign.SymbolLookup;
import java.nio.file.Files;
import java.nio.file.Path;
import org.opentest4j.TestAbortedException;

/**
 * The prerequisites of tests: programs, libraries, Python modules, kernel features and root. If one
 * is missing, the test is skipped with the reason. With {@code CI=true}, it fails instead.
 *
 * <p>Call these methods on the test's own thread, and never from a static initializer: JUnit
 * reports a wrapped exception as an error.
 */
public final class HostPrerequisites {
  /**
   * The interpreter to which Debian's Python modules belong, regardless of which one comes first on
   * the PATH.
   */
  public static final String PYTHON = "/usr/bin/python3";

  private HostPrerequisites() {}

  /** Returns the exception that skips the test, or fails the test if it runs in CI. */
  public static RuntimeException unmet(String message) {
    if ("true".equals(System.getenv("CI"))) {
      throw new AssertionError(message);
    }
    return new TestAbortedException(message + "; sudo .ci/setup installs what the tests need");
  }

  /** Requires a prerequisite that the caller has probed. */
  public static void require(boolean available, String prerequisite) {
    if (!available) {
      throw unmet("this test needs " + prerequisite);
    }
  }

  /** Requires programs, given by name or absolute path. Include those that the cleanup needs. */
  public static void requirePrograms(String... names) {
    String path = System.getenv().getOrDefault("PATH", "");
    for (String name : names) {
      require(
          Splitter.on(':')
              .splitToStream(path)
              .anyMatch(directory -> Files.isExecutable(Path.of(directory).resolve(name))),
          "the program " + name);
    }
  }

  /** Requires a module of {@link #PYTHON}. */
  public static void requirePythonModule(String name) {
    requirePrograms(PYTHON);
    try {
      Process python =
          new ProcessBuilder(PYTHON, "-c", "import " + name)
              .redirectError(Redirect.DISCARD)
              .start();
      require(python.onExit().join().exitValue() == 0, "the Python module " + name);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Requires a shared library, which then stays loaded. */
  @SuppressWarnings(
      "restricted") // Only loading the library proves that its dependencies exist too.
  public static void requireLibrary(String name) {
    try {
      SymbolLookup _ = SymbolLookup.libraryLookup(name, Arena.global());
    } catch (IllegalArgumentException e) {
      throw unmet("this test needs the library " + name);
    }
  }

  /** Requires QEMU's iSCSI driver, which Debian packages separately. */
  public static void requireQemuWithIscsi() throws IOException {
    requirePrograms("qemu-img");
    Process qemu = new ProcessBuilder("qemu-img", "info", "iscsi:").start();
    try (BufferedReader errors = qemu.errorReader()) {
      require(
          errors.lines().noneMatch(line -> line.contains("Unknown protocol")),
          "QEMU's iSCSI driver");
    }
  }

  /** Requires root, for example for loop devices and mounts. */
  public static void requireRoot() {
    require("root".equals(System.getProperty("user.name")), "root");
  }
}
