package io.mirrorctl.core.block;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SmallFileTest {
  @TempDir private Path directory;

  @Test
  void aFileIsReplacedAsAWhole() throws IOException {
    Path file = directory.resolve("state");
    SmallFile.replace(file, "a long text".getBytes(UTF_8));
    SmallFile.replace(file, "short".getBytes(UTF_8));

    assertThat(SmallFile.readText(file)).isEqualTo("short");
    assertThat(directory.toFile().list()).containsExactly("state");
  }

  @Test
  void aFailedWriteLeavesTheOldContent() throws IOException {
    Path file = directory.resolve("state");
    SmallFile.replace(file, "old".getBytes(UTF_8));
    Files.createDirectories(directory.resolve("state.new").resolve("in the way"));

    assertThatThrownBy(() -> SmallFile.replace(file, "new".getBytes(UTF_8)))
        .isInstanceOf(IOException.class);
    assertThat(SmallFile.readText(file)).isEqualTo("old");
  }

  @Test
  void aLineIsTheSameWhateverEditorSavedIt() {
    assertThat(List.of("se cret", "se cret\n", "se cret\r\n", "\uFEFFse cret\r\n\r\n"))
        .extracting(SmallFile::onlyLine)
        .containsOnly("se cret");
    assertThat(SmallFile.onlyLine("two\nlines\n")).isEqualTo("two\nlines");
  }

  @Test
  void aFileThatIsNotThereIsDeletedAlready() throws IOException {
    Path file = directory.resolve("state");
    SmallFile.delete(file);
    SmallFile.replace(file, new byte[1]);
    SmallFile.delete(file);

    assertThat(file).doesNotExist();
  }
}
