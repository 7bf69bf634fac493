package io.mirrorctl.core;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;

/** Finds directories and source files in the checkout. A test runs in its module's directory. */
public final class Checkout {
  private Checkout() {}

  /** Returns a directory, such as {@code src/main/java}, of every module that has it. */
  public static List<Path> inEachModule(String directory) throws IOException {
    try (Stream<Path> entries = Files.list(Path.of(".."))) {
      return entries
          .filter(entry -> Files.exists(entry.resolve("pom.xml")))
          .map(module -> module.resolve(directory))
          .filter(Files::isDirectory)
          .sorted()
          .toList();
    }
  }

  /**
   * Returns the main or test source file of a class.
   *
   * @param type its path below io/mirrorctl, without the extension
   */
  public static Path sourceOf(String type) throws IOException {
    for (String sources : List.of("src/main/java", "src/test/java")) {
      for (Path root : inEachModule(sources)) {
        Path file = root.resolve("io/mirrorctl/" + type + ".java");
        if (Files.exists(file)) {
          return file;
        }
      }
    }
    throw new NoSuchFileException(type + ".java is in no module");
  }
}
