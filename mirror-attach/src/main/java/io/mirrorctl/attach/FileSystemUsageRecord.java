package io.mirrorctl.attach;

import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.FileSystemUsage.Amount;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;

/**
 * The stored result of a {@link FileSystemProbe}. It is a properties file, because a JSON library
 * would cost each supervisor memory.
 *
 * @param binding identifies the device, because {@code detach} of an earlier release leaves the
 *     file behind
 */
record FileSystemUsageRecord(String binding, long timeMillis, List<FileSystemUsage> fileSystems) {

  void write(Path file) throws IOException {
    var values = new Properties();
    values.setProperty("binding", binding);
    values.setProperty("time", Long.toString(timeMillis));
    for (int i = 0; i < fileSystems.size(); i++) {
      FileSystemUsage usage = fileSystems.get(i);
      values.setProperty(i + ".array", usage.array());
      values.setProperty(i + ".host", usage.host());
      values.setProperty(i + ".directory", usage.directory());
      values.setProperty(i + ".type", usage.type());
      values.setProperty(i + ".readOnly", Boolean.toString(usage.readOnly()));
      values.setProperty(i + ".resizable", Boolean.toString(usage.resizable()));
      put(values, i + ".bytes", usage.bytes());
      put(values, i + ".inodes", usage.inodes());
    }
    Path temporary = file.resolveSibling(file.getFileName() + ".new");
    try (var writer = Files.newBufferedWriter(PrivateFiles.createIfMissing(temporary))) {
      values.store(writer, null);
    }
    Files.move(temporary, file, StandardCopyOption.ATOMIC_MOVE);
  }

  private static void put(Properties values, String key, Amount amount) {
    values.setProperty(key + ".total", Long.toString(amount.total()));
    values.setProperty(key + ".used", Long.toString(amount.used()));
    values.setProperty(key + ".available", Long.toString(amount.available()));
  }

  static FileSystemUsageRecord read(Path file) throws IOException {
    try (var reader = Files.newBufferedReader(file)) {
      var values = new Properties();
      values.load(reader);
      List<FileSystemUsage> all = new ArrayList<>();
      for (int i = 0; values.containsKey(i + ".array"); i++) {
        all.add(
            new FileSystemUsage(
                values.getProperty(i + ".array", ""),
                values.getProperty(i + ".host", ""),
                values.getProperty(i + ".directory", ""),
                values.getProperty(i + ".type", ""),
                Boolean.parseBoolean(values.getProperty(i + ".readOnly", "")),
                Boolean.parseBoolean(values.getProperty(i + ".resizable", "")),
                amount(values, i + ".bytes"),
                amount(values, i + ".inodes"),
                false));
      }
      return new FileSystemUsageRecord(
          values.getProperty("binding", ""), number(values, "time"), all);
    } catch (IllegalArgumentException e) {
      throw new IOException(file + " is damaged", e);
    }
  }

  private static Amount amount(Properties values, String key) {
    return new Amount(
        number(values, key + ".total"),
        number(values, key + ".used"),
        number(values, key + ".available"));
  }

  private static long number(Properties values, String key) {
    return Long.parseLong(values.getProperty(key, ""));
  }
}
