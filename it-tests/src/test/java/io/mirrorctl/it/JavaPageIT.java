package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * The project that docs/java.md shows runs its test, with Maven alone. Maven takes the modules of
 * this build from a local repository that ends with the test. All else comes from the one that this
 * build uses, and what is missing there from Maven Central.
 */
@Tag("slow")
class JavaPageIT {
  private static final List<String> MODULES =
      List.of("mirror-core", "mirror-dlm", "mirror-protocols", "mirror-node");

  @TempDir Path directory;

  @Test
  void thePastedProjectRunsItsTest() throws IOException {
    String page = Files.readString(Path.of("../docs/java.md"));
    String pom = shown(page, "```xml\n(<project .*?)```");
    Path project = Files.createDirectory(directory.resolve("project"));
    Path tests = Files.createDirectories(project.resolve("src/test/java"));
    Files.writeString(project.resolve("pom.xml"), pom);
    Files.writeString(
        tests.resolve("FailoverTest.java"),
        shown(page, "```java\n((?:(?!```).)*class FailoverTest .*?)```"));
    String version = shown(pom, "<artifactId>mirror-node</artifactId>\\s*<version>(.*?)</version>");

    Tool.Output run =
        Tool.of("mvn", "-B", "-ntp", "-Dmaven.repo.local=" + repository(version), "test")
            .directory(project)
            .run();

    assertThat(run.out()).contains("Tests run: 1, Failures: 0, Errors: 0, Skipped: 0");
  }

  private static String shown(String text, String pattern) {
    Matcher found = Pattern.compile(pattern, Pattern.DOTALL).matcher(text);
    assertThat(found.find()).as(pattern).isTrue();
    return found.group(1);
  }

  private Path repository(String version) throws IOException {
    Path used = Path.of(System.getProperty("localRepository"));
    Path own = Files.createDirectory(directory.resolve("repository"));
    Path group = Files.createDirectories(own.resolve("io/mirrorctl"));
    link(used, own, "io");
    link(used.resolve("io"), own.resolve("io"), "mirrorctl");
    install(group, "mirrorctl-parent", version, "pom", Path.of("../pom.xml"));
    for (String module : MODULES) {
      Path sources = Path.of("..", module);
      install(group, module, version, "pom", sources.resolve("pom.xml"));
      Path jar = sources.resolve("target/%s-%s.jar".formatted(module, version));
      install(group, module, version, "jar", jar);
    }
    return own;
  }

  private static void link(Path from, Path to, String except) throws IOException {
    try (Stream<Path> entries = Files.list(from)) {
      for (Path entry : entries.filter(entry -> !entry.endsWith(except)).toList()) {
        Files.createSymbolicLink(to.resolve(entry.getFileName()), entry);
      }
    }
  }

  private static void install(Path group, String artifact, String version, String type, Path file)
      throws IOException {
    Path place = Files.createDirectories(group.resolve(artifact).resolve(version));
    Files.copy(file, place.resolve("%s-%s.%s".formatted(artifact, version, type)));
  }
}
