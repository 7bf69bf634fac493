package io.mirrorctl.node.daemon.inventory;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.MountedDirectory;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FileRecordStoreTest {
  @TempDir private Path directory;

  @Test
  void anUpdateThatCannotBeStoredFailsAndKeepsTheOldRecord() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      var store = new FileRecordStore(directory.resolve("n1.arrays"));
      store.update("vol", _ -> "old");
      mounted.fill();

      assertThatIOException().isThrownBy(() -> store.update("vol", _ -> "new"));
      store.update("vol", Optional::orElseThrow);

      assertThat(store.readAll()).isEqualTo(Map.of("vol", "old"));
      assertThat(directory.resolve("n1.arrays/vol.json")).hasContent("old");
    }
  }

  @Test
  void aFileThatIsNotTextDoesNotHideTheOtherRecords() throws IOException {
    var store = new FileRecordStore(directory);
    store.update("vol", _ -> "text");
    Files.write(directory.resolve("damaged.json"), new byte[] {(byte) 0xff});

    assertThat(store.readAll()).isEqualTo(Map.of("vol", "text", "damaged", ""));
  }
}
