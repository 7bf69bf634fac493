package io.mirrorctl.core.block;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class PreallocatedAtomicFileTest {
  @TempDir Path directory;

  private Path write(String text) throws IOException {
    Path file = directory.resolve("state");
    new PreallocatedAtomicFile(file).replace(text.getBytes(UTF_8));
    assertThat(file).hasBinaryContent(text.getBytes(UTF_8));
    return file;
  }

  @Test
  void versionsAlternateBetweenTwoAllocatedFiles() throws IOException {
    try (FileChannel first = FileChannel.open(write("the first version"))) {
      assertThat(directory.resolve("state.new")).isNotEmptyFile();
      write("second");
      write("third");

      assertThat(first.size()).isEqualTo("third".length());
    }
  }

  @Test
  void theSpareOfALargeFileHasRoomForALargerVersion() throws IOException {
    write("x".repeat(100_000));

    assertThat(Files.size(directory.resolve("state.new"))).isGreaterThan(104_000);
  }

  @Test
  void aLinkThatACrashLeftIsRemoved() throws IOException {
    Path left = Files.createLink(directory.resolve("state.replaced"), write("first"));
    write("second");

    assertThat(left).doesNotExist();
  }

  @Test
  void aHardLinkedBackupKeepsItsContent() throws IOException {
    Path backup = Files.createLink(directory.resolve("backup"), write("first"));
    write("second");
    write("third");

    assertThat(backup).hasContent("first");
  }
}
