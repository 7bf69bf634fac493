package io.mirrorctl.cli.command;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.PrintWriter;
import java.util.Optional;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/** The {@code help} command, which explains a command or a concept. */
@Command(
    name = "help",
    description = {
      "Explain a command or a concept.",
      "Without TOPIC, all commands and topics are listed."
    })
final class HelpCommand extends Subcommand {
  @Parameters(
      arity = "0..1",
      paramLabel = "TOPIC",
      completionCandidates = HelpTopics.class,
      description = "A command, or one of ${COMPLETION-CANDIDATES}.")
  private Optional<String> topic;

  @Override
  protected ExitCode run(Console console) throws IOException {
    CommandLine rootCommand = spec().root().commandLine();
    if (topic.isEmpty()) {
      rootCommand.usage(console.out());
      list(console.out());
    } else {
      explain(topic.get(), rootCommand.getSubcommands().get(topic.get()), console.out());
    }
    console.out().flush();
    return ExitCode.DONE;
  }

  /**
   * Prints the help for the given word, which can be the name of a topic, a command, or both.
   *
   * @param command the command of this name, or null if there is none
   */
  private void explain(String word, @Nullable CommandLine command, PrintWriter out)
      throws IOException {
    Optional<String> text = HelpTopics.text(word);
    if (text.isEmpty() && command == null) {
      throw usage(
          "unknown command or topic %s; the topics are %s",
          word, String.join(", ", HelpTopics.NAMES));
    }
    text.ifPresent(out::print);
    if (command != null) {
      out.print(text.isPresent() ? "\n" : "");
      command.usage(out);
    }
  }

  private static void list(PrintWriter out) throws IOException {
    out.print("\nTopics (mirrorctl help TOPIC):\n\n");
    for (String name : HelpTopics.NAMES) {
      String summary = HelpTopics.text(name).orElseThrow().lines().findFirst().orElseThrow();
      out.print("  %-14s %s%n".formatted(name, summary));
    }
  }
}
