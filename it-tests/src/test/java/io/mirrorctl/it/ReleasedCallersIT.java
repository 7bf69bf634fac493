package io.mirrorctl.it;

import static io.mirrorctl.it.ReleasedProgram.FIRST;
import static io.mirrorctl.it.ReleasedProgram.FOURTH;
import static io.mirrorctl.it.ReleasedProgram.SECOND;
import static io.mirrorctl.it.ReleasedProgram.THIRD;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.File;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.spi.ToolProvider;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Tests that a Java program which was written for a release prints the same with this build as with
 * that release. The programs are in {@code src/test/resources/released}.
 */
@Tag("slow")
class ReleasedCallersIT {
  private static final String CURRENT = Jvm.classPath();

  @TempDir Path directory;

  @ParameterizedTest
  @CsvSource({"First," + FIRST, "Linked," + SECOND, "Linked," + THIRD})
  void aProgramWorksWithAndWithoutRecompilation(String program, String commit) throws IOException {
    String released = ReleasedProgram.of(commit).classPath();
    Path original = compile(program, released);
    String expected = run(program, original, released);

    assertThat(run(program, original, CURRENT)).isEqualTo(expected);
    assertThat(run(program, compile(program, CURRENT), CURRENT)).isEqualTo(expected);
  }

  @RepetitionsAfter(2)
  @ParameterizedTest
  @CsvSource({"Recompiled," + FIRST, "Third," + THIRD, "Recompiled," + THIRD})
  void aProgramThatUsesRenamedRecordsAndEnumsWorksAfterRecompilation(String program, String commit)
      throws IOException {
    String released = ReleasedProgram.of(commit).classPath();
    String expected = run(program, compile(program, released), released);

    assertThat(run(program, compile(program, CURRENT), CURRENT)).isEqualTo(expected);
  }

  @Test
  void theAliasesDoNotAffectAProgramThatUsesTheCurrentNames() throws IOException {
    String released = ReleasedProgram.of(FOURTH).classPath();
    Path original = compile("Fourth", released);
    String expected = run("Fourth", original, released);

    assertThat(run("Fourth", original, CURRENT)).isEqualTo(expected);
    Path recompiled = compile("Fourth", CURRENT, "-Xlint:deprecation", "-Werror");
    assertThat(run("Fourth", recompiled, CURRENT)).isEqualTo(expected);
  }

  private Path compile(String program, String classPath, String... options) throws IOException {
    Path classes = Files.createTempDirectory(directory, "classes");
    Path source = classes.resolve(program + ".java");
    Files.copy(Path.of("src/test/resources/released", program + ".java.txt"), source);
    List<String> arguments = new ArrayList<>(List.of(options));
    arguments.addAll(List.of("-proc:none", "-cp", classPath, source.toString()));
    var messages = new StringWriter();
    var out = new PrintWriter(messages, true);
    int status =
        ToolProvider.findFirst("javac")
            .orElseThrow()
            .run(out, out, arguments.toArray(String[]::new));
    assertThat(status).as(messages.toString()).isZero();
    return classes;
  }

  /** Runs a program in an empty directory with an empty ZooKeeper, and returns its output. */
  private String run(String program, Path classes, String classPath) throws IOException {
    Path work = Files.createTempDirectory(directory, "run");
    Path output = work.resolve("output");
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(work.resolve("zk"))) {
      String path = classes + File.pathSeparator + classPath;
      Tool.of(Jvm.java("-cp", path, program, zookeeper.connectString())).directory(work).run();
    }
    assertThat(output).isNotEmptyFile();
    return Files.readString(output);
  }
}
