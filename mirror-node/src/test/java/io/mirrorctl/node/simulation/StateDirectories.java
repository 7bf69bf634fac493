package io.mirrorctl.node.simulation;

import com.google.common.io.MoreFiles;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Provides the state directories of simulated hosts, and removes them after each test. */
final class StateDirectories implements AfterEachCallback {
  /** Flushes to a real disk would take longer than the rest of a run. */
  private static final Path MEMORY = Path.of("/dev/shm");

  private static final List<Path> CREATED = new ArrayList<>();

  static Path create() {
    try {
      CREATED.add(Files.createTempDirectory(MEMORY, "mirrorctl-simulation"));
      return CREATED.getLast();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  @Override
  public void afterEach(ExtensionContext context) throws IOException {
    while (!CREATED.isEmpty()) {
      MoreFiles.deleteRecursively(CREATED.removeLast());
    }
  }
}
