package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import picocli.CommandLine;
import picocli.CommandLine.Model.ArgSpec;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Range;

/**
 * Tests that every command line of the first release is still valid. {@code released/commands.txt}
 * has a line for each command of that release. The line lists the options and positional
 * parameters, the number of values of each, and an exclamation mark for those that were required.
 */
@Tag("slow")
class ReleasedCommandsTest {
  static Stream<String> commands() throws IOException {
    return Files.readAllLines(Path.of("src/test/resources/released/commands.txt")).stream();
  }

  private static CommandSpec command(String name) {
    CommandLine all = Mirrorctl.commandLine();
    CommandLine command = name.equals("mirrorctl") ? all : all.getSubcommands().get(name);
    assertThat(command).as(name).isNotNull();
    return command.getCommandSpec();
  }

  private static Map<String, ArgSpec> arguments(CommandSpec command) {
    return Stream.concat(
            command.optionsMap().entrySet().stream(),
            command.positionalParameters().stream()
                .map(parameter -> Map.entry("[" + parameter.index() + "]", parameter)))
        .collect(Collectors.toMap(Map.Entry::getKey, Map.Entry::getValue));
  }

  @ParameterizedTest
  @MethodSource("commands")
  void aCommandStillAcceptsItsReleasedArguments(String line) {
    String[] words = line.split(" ");
    Map<String, ArgSpec> now = arguments(command(words[0]));
    Map<String, String> released =
        Arrays.stream(words)
            .skip(1)
            .map(word -> word.split("=", 2))
            .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));

    released.forEach((name, values) -> {
      assertThat(now).containsKey(name);
      Range before = Range.valueOf(values.replace("!", ""));
      Range arity = now.get(name).arity();
      assertThat(arity.max()).as(name).isEqualTo(before.max());
      if (now.get(name).isOption()) {
        assertThat(arity.min()).as(name).isEqualTo(before.min());
      } else {
        // A parameter that has become optional still accepts every released command line.
        assertThat(arity.min()).as(name).isLessThanOrEqualTo(before.min());
      }
    });
    now.forEach((name, argument) -> {
      if (argument.isOption() && argument.required()) {
        assertThat(released.get(name)).as("%s has to be there", name).isNotNull().endsWith("!");
      }
    });
  }
}
