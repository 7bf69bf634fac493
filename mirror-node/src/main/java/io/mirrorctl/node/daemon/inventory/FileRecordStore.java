package io.mirrorctl.node.daemon.inventory;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * A record store that is private to one node and keeps each record in its own file. An update that
 * cannot be stored fails and leaves the old record in place.
 */
record FileRecordStore(Path directory) implements NamedTextRecordStore {
  private static final String SUFFIX = ".json";

  @Override
  public Map<String, String> readAll() throws IOException {
    Map<String, String> records = new TreeMap<>();
    if (Files.isDirectory(directory)) {
      try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, "*" + SUFFIX)) {
        for (Path file : files) {
          read(stateFile(file))
              .ifPresent(text -> records.put(MoreFiles.getNameWithoutExtension(file), text));
        }
      }
    }
    return records;
  }

  @Override
  public synchronized void change(String name, ClusterTextRecordStore.Change change)
      throws IOException {
    StateFile file = stateFile(directory.resolve(name + SUFFIX));
    Optional<String> current = read(file);
    Optional<String> next = change.apply(current);
    if (next.equals(current)) {
      return;
    }
    if (next.isPresent()) {
      file.createDirectories();
      file.write(next.get());
    } else {
      file.delete();
    }
  }

  private static StateFile stateFile(Path file) {
    return new StateFile(file, FailurePolicy.KEEP_OLD);
  }

  /**
   * Reads a record. A file that is not text yields an empty text, which the caller reports as one
   * damaged record while it continues to use the others.
   */
  private static Optional<String> read(StateFile file) throws IOException {
    try {
      return file.read();
    } catch (CharacterCodingException _) {
      return Optional.of("");
    }
  }
}
