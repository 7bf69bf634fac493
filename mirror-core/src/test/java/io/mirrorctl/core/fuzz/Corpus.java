package io.mirrorctl.core.fuzz;

import com.google.common.io.ByteStreams;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.zip.Deflater;
import java.util.zip.DeflaterOutputStream;
import java.util.zip.InflaterInputStream;

/**
 * The stored inputs of a fuzz target. Each input is one line, deflated and Base64-encoded, in
 * {@code src/test/resources/fuzz/NAME.txt}. Lines that begin with # are comments and are preserved.
 */
final class Corpus {
  private static final Path DIRECTORY = Path.of("src/test/resources/fuzz");
  private static final String COMMENT = "#";
  private static final int MAX_INPUTS = 150;

  private final Path file;
  private final List<String> lines;

  private Corpus(Path file, List<String> lines) {
    this.file = file;
    this.lines = lines;
  }

  static Corpus of(FuzzTarget target) throws IOException {
    Path file = DIRECTORY.resolve(target.name() + ".txt");
    return new Corpus(file, Files.readAllLines(file));
  }

  List<byte[]> inputs() {
    return lines.stream().filter(line -> !line.startsWith(COMMENT)).map(Corpus::input).toList();
  }

  /**
   * Replaces the corpus with these inputs, or with the shortest of them if there are many. Lines
   * below a comment are preserved.
   */
  void replaceWith(Collection<byte[]> inputs) throws IOException {
    List<String> newLines = new ArrayList<>();
    boolean followsComment = false;
    for (String line : lines) {
      if (followsComment || line.startsWith(COMMENT)) {
        newLines.add(line);
      }
      followsComment = line.startsWith(COMMENT);
    }
    inputs.stream()
        .map(Corpus::line)
        .filter(line -> !newLines.contains(line))
        .sorted(Comparator.comparingInt(String::length).thenComparing(Comparator.naturalOrder()))
        .limit(MAX_INPUTS)
        .forEach(newLines::add);
    Files.write(file, newLines);
  }

  static String line(byte[] input) {
    var deflated = new ByteArrayOutputStream();
    try (var out = new DeflaterOutputStream(deflated, new Deflater(Deflater.BEST_COMPRESSION))) {
      out.write(input);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return Base64.getEncoder().encodeToString(deflated.toByteArray());
  }

  private static byte[] input(String line) {
    byte[] deflated = Base64.getDecoder().decode(line);
    try (var in = new InflaterInputStream(new ByteArrayInputStream(deflated))) {
      return ByteStreams.toByteArray(in);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
