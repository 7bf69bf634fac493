package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.TextRecordReader;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.Set;
import java.util.UUID;

/**
 * The file that makes a directory a pool; see docs/reference/formats.md. Nodes and servers read it
 * before every operation and never write it, so they cannot mistake an empty mount point for a
 * pool.
 *
 * @param cluster the name of the cluster that owns the pool, or empty if a standalone node does
 * @param overcommit see {@link PoolSpace#overcommit}
 * @param retired whether the operator has removed the pool, which makes it unavailable
 */
public record PoolMarker(UUID uuid, Optional<String> cluster, double overcommit, boolean retired) {
  /** The name of the marker in the pool's directory. */
  public static final String FILE_NAME = ".mirrorctl-pool";

  /** The largest overcommit factor. */
  public static final int MAX_OVERCOMMIT = 1_000_000;

  private static final String KIND = "mirrorctl-pool";
  private static final Set<String> BLANK_ENTRIES =
      Set.of("lost+found", FILE_NAME + ".new", PoolReserve.FILE_NAME);

  public PoolMarker {
    checkArgument(
        overcommit >= 1 && overcommit <= MAX_OVERCOMMIT,
        "the overcommit factor must be from 1 to 1000000, but is %s",
        overcommit);
    cluster.ifPresent(name ->
        checkArgument(name.matches("[^\\s\\p{Cntrl}]+"), "\"%s\" is not a cluster's name", name));
  }

  /**
   * Reads the marker of a directory. The result is empty if the marker or the directory is missing.
   *
   * @throws IOException if the marker cannot be read or is damaged
   */
  public static Optional<PoolMarker> read(Path directory) throws IOException {
    return read(directory.resolve(FILE_NAME), directory);
  }

  static Optional<PoolMarker> read(OpenDirectory directory) throws IOException {
    return read(directory.resolve(FILE_NAME), directory.name());
  }

  private static Optional<PoolMarker> read(Path file, Path directory) throws IOException {
    try {
      return Optional.of(parse(SizeLimitedFileIo.readText(file)));
    } catch (NoSuchFileException e) {
      return Optional.empty();
    } catch (CharacterCodingException | IllegalArgumentException e) {
      throw new IOException(
          "the marker %s is invalid (%s); restore it from a backup"
              .formatted(
                  directory.resolve(FILE_NAME),
                  e instanceof IllegalArgumentException ? e.getMessage() : "it is not text"),
          e);
    }
  }

  /**
   * Makes a directory a pool of the given owner, and readable only by the directory's user. An
   * existing pool, even a retired one, keeps its UUID and its files. Repeating the call is
   * harmless.
   *
   * @param overcommit the new factor; if empty, an existing pool keeps its factor, and a new one
   *     gets 1
   * @throws IOException if the directory is neither empty nor a pool
   */
  public static PoolMarker adopt(
      Path directory, Optional<String> cluster, OptionalDouble overcommit, Env env)
      throws IOException {
    try (OpenDirectory open = OpenDirectory.open(directory)) {
      open.lock();
      Optional<PoolMarker> old = read(open);
      if (old.isEmpty()) {
        checkBlank(open);
      }
      var marker =
          new PoolMarker(
              old.map(PoolMarker::uuid).orElseGet(env::randomUuid),
              cluster,
              overcommit.orElse(old.map(PoolMarker::overcommit).orElse(1.0)),
              false);
      Files.setPosixFilePermissions(
          open.resolve("."), PosixFilePermissions.fromString("rwx------"));
      if (!old.equals(Optional.of(marker))) {
        marker.write(open.resolve("."));
      }
      open.flush();
      return marker;
    }
  }

  private static void checkBlank(OpenDirectory directory) throws IOException {
    List<String> others =
        directory.entries().stream()
            .filter(name -> !BLANK_ENTRIES.contains(name))
            .sorted()
            .toList();
    if (!others.isEmpty()) {
      throw new IOException(
          "%s is not a pool, and contains %s; use an empty directory"
              .formatted(directory.name(), others.getLast()));
    }
  }

  /**
   * Makes a pool unavailable until it is adopted again, and erases only its reserve. This method
   * does nothing if the directory has no marker.
   */
  public static void retire(Path directory) throws IOException {
    Optional<PoolMarker> marker = read(directory);
    if (marker.isPresent() && !marker.get().retired) {
      Files.deleteIfExists(directory.resolve(PoolReserve.FILE_NAME));
      PoolMarker old = marker.get();
      new PoolMarker(old.uuid, old.cluster, old.overcommit, true).write(directory);
    }
  }

  /** Writes this marker atomically and durably, replacing any other. */
  public void write(Path directory) throws IOException {
    SizeLimitedFileIo.replace(directory.resolve(FILE_NAME), text().getBytes(UTF_8));
  }

  String text() {
    var text = new TextRecordReader.Writer(KIND, 1);
    text.line("uuid", uuid);
    cluster.ifPresent(name -> text.line("cluster", name));
    text.line("overcommit", BigDecimal.valueOf(overcommit).stripTrailingZeros().toPlainString());
    text.line("state", retired ? "retired" : "active");
    return text.toString();
  }

  static PoolMarker parse(String text) {
    return TextRecordReader.read(
        text,
        KIND,
        1,
        lines ->
            new PoolMarker(
                UUID.fromString(lines.value("uuid")),
                lines.optional("cluster", 1, List::getFirst),
                Double.parseDouble(lines.value("overcommit")),
                lines.parseFlag(lines.value("state"), "retired", "active")));
  }
}
