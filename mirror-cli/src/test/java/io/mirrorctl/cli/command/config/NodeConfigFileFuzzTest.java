package io.mirrorctl.cli.command.config;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import picocli.CommandLine.Model.CommandSpec;

/** Fuzzes the parser of configuration files with arbitrary input. */
class NodeConfigFileFuzzTest {
  private static final CommandSpec NODE =
      Mirrorctl.commandLineFor("node").getSubcommands().get("node").getCommandSpec();

  @TestFactory
  Stream<DynamicTest> anyFileIsReadOrRefused() {
    return FuzzTests.of(NodeConfigFileFuzzTest.class);
  }

  /**
   * Checks that accepted input yields options of the command, and that rejected input is reported
   * with the file's name.
   */
  static void nodeFile(byte[] input) throws IOException {
    Path file = Files.createTempFile("node", ".yaml");
    try {
      Files.write(file, input);
      NodeConfigFile read = NodeConfigFile.read(file, NODE);
      assertThat(read.argumentsNotOverridden(_ -> false))
          .allSatisfy(argument ->
              assertThat(NODE.optionsMap()).containsKey(argument.replaceFirst("(?s)=.*", "")));
    } catch (CommandException e) {
      assertThat(e).hasMessageStartingWith(file.toString());
      assertThat(e.code()).isEqualTo(ExitCode.USAGE);
    } finally {
      Files.delete(file);
    }
  }
}
