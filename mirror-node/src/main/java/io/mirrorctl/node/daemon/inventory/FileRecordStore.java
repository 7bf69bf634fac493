package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/** A record store that is private to one node and keeps each record in its own file. */
record FileRecordStore(Path directory) implements NamedTextRecordStore {
  private static final String SUFFIX = ".json";

  @Override
  public Map<String, String> readAll() throws IOException {
    Map<String, String> records = new TreeMap<>();
    if (Files.isDirectory(directory)) {
      try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, "*" + SUFFIX)) {
        for (Path file : files) {
          records.put(MoreFiles.getNameWithoutExtension(file), read(file));
        }
      }
    }
    return records;
  }

  @Override
  public synchronized void update(String name, Update update) throws IOException {
    Path file = directory.resolve(name + SUFFIX);
    Optional<String> current = Files.exists(file) ? Optional.of(read(file)) : Optional.empty();
    String text = update.apply(current);
    if (!current.equals(Optional.of(text))) {
      Files.createDirectories(directory);
      SizeLimitedFileIo.replace(file, text.getBytes(UTF_8));
    }
  }

  private static String read(Path file) throws IOException {
    return new String(SizeLimitedFileIo.read(file), UTF_8);
  }
}
