package io.mirrorctl.it;

import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.lang.module.ModuleDescriptor;
import java.lang.module.ModuleFinder;
import java.lang.module.ModuleReference;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Uses the jars of this build as modules. */
class ModulePathIT {
  private static final Path TARGET = Path.of("../mirror-cli/target").toAbsolutePath();

  private static final String DESCRIPTOR =
      """
      module app {
        requires io.mirrorctl.core;
        requires io.mirrorctl.dlm;
        requires io.mirrorctl.node;
      }
      """;

  private static final String PROGRAM =
      """
      package app;

      import io.mirrorctl.core.array.NewArray;
      import io.mirrorctl.core.env.BuildIdentity;
      import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
      import io.mirrorctl.node.MirrorNode;
      import io.mirrorctl.node.cluster.ClusterConfig;
      import java.nio.ByteBuffer;
      import java.nio.file.Files;
      import java.nio.file.Path;

      public class Main {
        public static void main(String[] args) throws Exception {
          Files.write(Path.of("a.img"), new byte[32 << 20]);
          Files.write(Path.of("b.img"), new byte[32 << 20]);
          try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(Path.of("zk")));
              var node = MirrorNode.join(ClusterConfig.of("c", "n1", server.connectString()).withoutFencing())) {
            var device = node.create(NewArray.of("vol", "a.img", "b.img").withAssumeClean());
            device.write(0, ByteBuffer.allocate(4096).putInt(0, 42));
            ByteBuffer data = ByteBuffer.allocate(4096);
            device.read(0, data);
            System.out.println(MirrorNode.class.getModule() + " read " + data.getInt(0));
            System.out.println("version " + BuildIdentity.current());
          }
        }
      }
      """;

  @TempDir Path directory;

  @Test
  void everyJarHasAModuleNameAndItsOwnPackages() throws IOException {
    Path[] jars =
        Stream.concat(
                jars(TARGET, name -> name.matches("mirror-cli-.*(?<!-sources|-javadoc)\\.jar"))
                    .stream(),
                jars(TARGET.resolve("lib"), name -> name.startsWith("mirror-")).stream())
            .toArray(Path[]::new);

    List<ModuleDescriptor> modules =
        ModuleFinder.of(jars).findAll().stream().map(ModuleReference::descriptor).toList();

    assertThat(modules)
        .extracting(ModuleDescriptor::name)
        .containsExactlyInAnyOrder(
            "io.mirrorctl.core",
            "io.mirrorctl.dlm",
            "io.mirrorctl.protocols",
            "io.mirrorctl.node",
            "io.mirrorctl.simulation",
            "io.mirrorctl.attach",
            "io.mirrorctl.cluster",
            "io.mirrorctl.volumes",
            "io.mirrorctl.cli");
    assertThat(modules).flatMap(ModuleDescriptor::packages).doesNotHaveDuplicates();
  }

  /** The dependencies stay on the class path, because the two jars of ZooKeeper share packages. */
  @Tag("slow")
  @Test
  void aModularProgramRunsAClusterNode() throws IOException {
    Files.writeString(directory.resolve("module-info.java"), DESCRIPTOR);
    Files.writeString(directory.resolve("Main.java"), PROGRAM);
    String modules =
        path(name -> name.matches("mirror-(core|dlm|cluster|volumes|protocols|node)-.*"));
    String dependencies = path(name -> !name.startsWith("mirror-"));
    Path bin = Path.of(System.getProperty("java.home"), "bin");

    Tool.of(
            bin.resolve("javac"),
            "-p",
            modules,
            "-cp",
            dependencies,
            "-d",
            "app",
            "module-info.java",
            "Main.java")
        .directory(directory)
        .run();
    Tool.Output output =
        Tool.of(
                bin.resolve("java"),
                "-XX:TieredStopAtLevel=1",
                "--enable-native-access=io.mirrorctl.core,io.mirrorctl.protocols,io.mirrorctl.node",
                "-p",
                "app:" + modules,
                "-cp",
                dependencies,
                "-m",
                "app/app.Main")
            .directory(directory)
            .run();

    assertThat(output.out())
        .contains("module io.mirrorctl.node read 42")
        .containsPattern("version \\d+\\.\\d+\\.\\d+");
    assertThat(output.err()).doesNotContain("restricted method");
  }

  private static String path(Predicate<String> names) throws IOException {
    return jars(TARGET.resolve("lib"), names).stream().map(Path::toString).collect(joining(":"));
  }

  private static List<Path> jars(Path parent, Predicate<String> names) throws IOException {
    try (Stream<Path> files = Files.list(parent)) {
      return files.filter(file -> names.test(file.getFileName().toString())).toList();
    }
  }
}
