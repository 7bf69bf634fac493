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
 * Tests that the project shown in docs/java.md runs all its samples using only Maven. Maven
 * resolves this build's modules from a temporary local repository. All other artifacts come from
 * the repository that this build uses or, if they are missing there, from Maven Central.
 */
@Tag("slow")
class JavaGuideIT {
  private static final List<String> MODULES =
      List.of(
          "mirror-core",
          "mirror-dlm",
          "mirror-cluster",
          "mirror-volumes",
          "mirror-protocols",
          "mirror-node");

  private static final Pattern SAMPLE = Pattern.compile("(?s)```java\\n(.*?class (\\w+) .*?)```");

  private static final String SAMPLES_TEST =
      """
      import io.mirrorctl.core.array.NewArray;
      import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
      import io.mirrorctl.node.MirrorNode;
      import io.mirrorctl.node.cluster.ClusterConfig;
      import java.nio.file.Files;
      import java.nio.file.Path;

      class SamplesTest {
        @org.junit.jupiter.api.Test
        void run() throws Exception {
          EmbeddedMirror.main(new String[] {"one.img", "two.img"});
          EmbeddedMirror.main(new String[] {"one.img", "two.img"});
          try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(Path.of("zk")));
              var node = MirrorNode.join(ClusterConfig.of("c", "n1", server.connectString()).withoutFencing())) {
            String[] args = {server.connectString(), "a.img", "b.img"};
            Files.write(Path.of("a.img"), new byte[32 << 20]);
            Files.write(Path.of("b.img"), new byte[32 << 20]);
            node.create(NewArray.of("vol", "a.img", "b.img").withAssumeClean());
            Greeting.main(args);
            Orders.main(args);
            Shipping.main(args);
          }
        }
      }
      """;

  @TempDir Path directory;

  @Test
  void thePastedProjectRunsAllSamples() throws IOException {
    String page = Files.readString(Path.of("../docs/java.md"));
    String pom = extract(page, "```xml\n(<project .*?)```");
    Path project = Files.createDirectory(directory.resolve("project"));
    Path tests = Files.createDirectories(project.resolve("src/test/java"));
    Files.writeString(project.resolve("pom.xml"), pom);
    Files.writeString(tests.resolve("SamplesTest.java"), SAMPLES_TEST);
    Path programs = Files.createDirectories(project.resolve("src/main/java"));
    for (var sample : SAMPLE.matcher(page).results().toList()) {
      String name = sample.group(2);
      if (name.endsWith("Test")) {
        Files.writeString(tests.resolve(name + ".java"), sample.group(1));
      } else {
        assertThat(SAMPLES_TEST).contains(name + ".main(");
        Files.writeString(programs.resolve(name + ".java"), sample.group(1));
      }
    }
    String version =
        extract(pom, "<artifactId>mirror-node</artifactId>\\s*<version>(.*?)</version>");

    Tool.Output run =
        Tool.of("mvn", "-B", "-ntp", "-Dmaven.repo.local=" + repository(version), "test")
            .directory(project)
            .run();

    assertThat(run.out())
        .contains(
            "run 2",
            "order 42 is locked",
            "shipping order 3",
            "Tests run: 2, Failures: 0, Errors: 0, Skipped: 0");
  }

  private static String extract(String text, String pattern) {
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
    Path artifactDirectory = Files.createDirectories(group.resolve(artifact).resolve(version));
    Files.copy(file, artifactDirectory.resolve("%s-%s.%s".formatted(artifact, version, type)));
  }
}
