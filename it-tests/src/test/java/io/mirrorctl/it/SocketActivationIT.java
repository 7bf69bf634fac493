package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests socket activation, in which a libnbd client creates the listening socket, starts the
 * server, and passes the socket to it.
 */
class SocketActivationIT {
  private static final long SIZE = 8 << 20;

  @TempDir Path directory;

  @Test
  void aClientStartsTheServerOfADisk() throws IOException {
    Path disk = directory.resolve("disk");
    try (var file = new RandomAccessFile(disk.toFile(), "rw")) {
      file.setLength(SIZE);
    }
    List<String> command = new ArrayList<>(List.of("nbdinfo", "--size", "--", "["));
    command.addAll(Jvm.mirrorctl());
    command.addAll(List.of("serve-disk", disk.toString(), "]"));

    assertThat(Tool.of(command).run().out()).endsWith(SIZE + "\n");
  }
}
