package io.mirrorctl.core.schedule;

import static com.google.common.base.Preconditions.checkState;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Map;
import java.util.stream.Stream;
import javax.tools.ToolProvider;

/**
 * Classes of the product that were compiled from modified source.
 *
 * @param classes the class files by name
 */
public record Patch(Map<String, byte[]> classes) {
  /** The patch that changes nothing. */
  static final Patch NONE = new Patch(Map.of());

  /**
   * Compiles a class of this module with one piece of its source replaced. That text must occur
   * exactly once.
   */
  public static Patch of(Class<?> type, String text, String replacement) {
    try {
      Path source = Path.of("src/main/java", type.getName().replace('.', '/') + ".java");
      String original = Files.readString(source);
      int at = original.indexOf(text);
      checkState(at >= 0 && at == original.lastIndexOf(text), "%s has not once %s", source, text);
      return compile(source.getFileName().toString(), original.replace(text, replacement));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static Patch compile(String name, String source) throws IOException {
    Path directory = Files.createTempDirectory("patch");
    Path file = Files.writeString(directory.resolve(name), source);
    int exit =
        ToolProvider.getSystemJavaCompiler()
            .run(
                null,
                null,
                null,
                "-proc:none",
                "-nowarn",
                "-cp",
                System.getProperty("java.class.path"),
                "-d",
                directory.toString(),
                file.toString());
    checkState(exit == 0, "the patched %s does not compile", name);
    Map<String, byte[]> classes = new HashMap<>();
    try (Stream<Path> files = Files.walk(directory)) {
      for (Path found : files.sorted(Comparator.reverseOrder()).toList()) {
        String path = directory.relativize(found).toString();
        if (path.endsWith(".class")) {
          classes.put(
              path.substring(0, path.length() - ".class".length()).replace('/', '.'),
              Files.readAllBytes(found));
        }
        Files.delete(found);
      }
    }
    return new Patch(classes);
  }
}
