package io.mirrorctl.core.block;

import static java.nio.charset.StandardCharsets.UTF_16;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SizeLimitedFileIoTest {
  @TempDir private Path directory;

  @Test
  void aFileIsReplacedAsAWhole() throws IOException {
    Path file = directory.resolve("state");
    SizeLimitedFileIo.replace(file, "a long text".getBytes(UTF_8));
    SizeLimitedFileIo.replace(file, "short".getBytes(UTF_8));

    assertThat(SizeLimitedFileIo.readText(file)).isEqualTo("short");
    assertThat(directory.toFile().list()).containsExactly("state");
  }

  @Test
  void aFailedWriteLeavesTheOldContent() throws IOException {
    Path file = directory.resolve("state");
    SizeLimitedFileIo.replace(file, "old".getBytes(UTF_8));
    Files.createDirectories(directory.resolve("state.new").resolve("in the way"));

    assertThatThrownBy(() -> SizeLimitedFileIo.replace(file, "new".getBytes(UTF_8)))
        .isInstanceOf(IOException.class);
    assertThat(SizeLimitedFileIo.readText(file)).isEqualTo("old");
  }

  @Test
  void aLineIsTheSameWhateverEditorSavedIt() {
    assertThat(List.of("se cret", "se cret\n", "se cret\r\n", "se cret\r\n\r\n"))
        .extracting(SizeLimitedFileIo::stripLine)
        .containsOnly("se cret");
    assertThat(SizeLimitedFileIo.stripLine("two\nlines\n")).isEqualTo("two\nlines");
  }

  @Test
  void plainTextIsUtf8WithoutAByteOrderMark() throws IOException {
    Path file = Files.writeString(directory.resolve("secret"), "sécret\n");
    assertThat(SizeLimitedFileIo.readPlainText(file)).isEqualTo("sécret\n");

    Files.writeString(file, "\uFEFFsecret");
    assertThat(SizeLimitedFileIo.readPlainText(file)).isEqualTo("secret");
    Files.writeString(file, "secret", UTF_16);
    assertThatThrownBy(() -> SizeLimitedFileIo.readPlainText(file))
        .hasMessage("it is not UTF-8 text; save it as plain UTF-8");
  }

  @Test
  void deletingAMissingFileSucceeds() throws IOException {
    Path file = directory.resolve("state");
    SizeLimitedFileIo.delete(file);
    SizeLimitedFileIo.replace(file, new byte[1]);
    SizeLimitedFileIo.delete(file);

    assertThat(file).doesNotExist();
  }
}
