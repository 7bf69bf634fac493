package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.internal.integrity.OverwrittenCopyArchiver;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OverwrittenCopyFileStoreTest {
  private static final UUID MEMBER = new UUID(1, 2);

  private static OverwrittenCopyArchiver.Copy copy(long sector) {
    return new OverwrittenCopyArchiver.Copy(
        MEMBER, SectorRange.ofLength(sector, 8), ByteBuffer.allocate(4096));
  }

  @Test
  void onlyCopiesFromEarlierAssembliesMakeRoom(@TempDir Path state) throws IOException {
    Path directory = state.resolve("array");
    Path first = directory.resolve("0-7." + MEMBER);
    Path second = directory.resolve("8-15." + MEMBER);
    var archive = new OverwrittenCopyFileStore(directory);
    archive.store(copy(0));
    assertThat(first).hasSize(4096);
    assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(directory)))
        .isEqualTo("rwx------");
    try (var file = new RandomAccessFile(first.toFile(), "rw")) {
      file.setLength(OverwrittenCopyFileStore.MAX_BYTES);
    }

    archive.store(copy(8));
    assertThat(second).doesNotExist();
    new OverwrittenCopyFileStore(directory).store(copy(8));
    assertThat(first).doesNotExist();
    assertThat(second).exists();
    OverwrittenCopyFileStore.delete(directory);
    assertThat(directory).doesNotExist();
  }
}
