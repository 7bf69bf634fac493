package io.mirrorctl.cli.command;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cli.command.base.NodeRequestCommandGroup;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.command.server.ConfiguredZooKeeper;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import picocli.CommandLine;
import picocli.CommandLine.Command;
import picocli.CommandLine.IHelpSectionRenderer;
import picocli.CommandLine.IVersionProvider;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Model.UsageMessageSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.ScopeType;
import picocli.CommandLine.Spec;

/**
 * The top-level {@code mirrorctl} command, which defines the global options and handles the
 * failures of all commands.
 */
@Command(
    name = "mirrorctl",
    description = "A RAID1 mirror in user space, on disks that Linux md can read.",
    synopsisSubcommandLabel = "COMMAND",
    versionProvider = Mirrorctl.Version.class,
    mixinStandardHelpOptions = true,
    usageHelpAutoWidth = true,
    scope = ScopeType.INHERIT,
    exitCodeListHeading = "%nExit status:%n",
    footer = {
      "",
      "mirrorctl help TOPIC explains bitmaps, slots, fencing and more; mirrorctl help lists all"
          + " topics."
    })
public final class Mirrorctl implements Callable<Integer>, Subcommand.Root {
  private static final ImmutableList<Class<?>> COMMANDS = CommandGroup.all();

  @Option(
      names = "--debug",
      scope = ScopeType.INHERIT,
      description = "Enable debug logging, and print a stack trace on errors.")
  private boolean debug;

  @Option(names = "--json", scope = ScopeType.INHERIT, description = "Print the result as JSON.")
  private boolean json;

  @Option(
      names = "--export",
      scope = ScopeType.INHERIT,
      description = "Print the result as MD_KEY=value lines for shell scripts.")
  private boolean export;

  @Spec private CommandSpec spec;

  private Mirrorctl() {}

  /** Returns the command line with all commands, ready to be executed. */
  public static CommandLine commandLine() {
    return commandLine(COMMANDS);
  }

  /**
   * Returns a command line parser that loads only the commands needed for the given arguments.
   * Loading the options of every command would take longer than running most commands. If the first
   * argument is a command other than {@code help}, the parser contains only that command. With any
   * other first argument, the parser fully loads every command that the arguments mention. For the
   * remaining commands, it knows only the names. The names are enough for help and error messages.
   * If an argument names an argument file, all commands are loaded.
   */
  public static CommandLine commandLineFor(String... arguments) {
    List<String> words = List.of(arguments);
    for (String word : words) {
      if (word.startsWith("@")) {
        return commandLine(); // An argument file contains further arguments.
      }
    }
    List<Class<?>> named = new ArrayList<>();
    List<String> others = new ArrayList<>();
    for (Class<?> command : COMMANDS) {
      Command annotation = command.getAnnotation(Command.class);
      if (words.contains(annotation.name())) {
        if (words.getFirst().equals(annotation.name()) && command != HelpCommand.class) {
          return commandLine(List.of(command));
        }
        named.add(command);
      } else if (!annotation.hidden()) {
        others.add(annotation.name());
      }
    }
    CommandLine commandLine = commandLine(named);
    commandLine.addSubcommand(
        CommandSpec.create().name(others.getFirst()).aliases(others.toArray(String[]::new)));
    return commandLine;
  }

  private static CommandLine commandLine(List<Class<?>> commands) {
    var root = new Mirrorctl();
    var commandLine = new CommandLine(root);
    Map<String, String> exitCodes = new LinkedHashMap<>();
    for (ExitCode code : ExitCode.values()) {
      exitCodes.put(String.valueOf(code.code()), code.meaning());
    }
    commandLine.getCommandSpec().usageMessage().exitCodeList(exitCodes);
    for (Class<?> command : commands) {
      commandLine.addSubcommand(command);
    }
    Map<String, IHelpSectionRenderer> sections = commandLine.getHelpSectionMap();
    sections.put(UsageMessageSpec.SECTION_KEY_COMMAND_LIST_HEADING, _ -> "");
    sections.put(UsageMessageSpec.SECTION_KEY_COMMAND_LIST, CommandGroup::list);
    commandLine.setCaseInsensitiveEnumValuesAllowed(true);
    UsageErrorFormatter.registerConverters(commandLine);
    commandLine.setParameterExceptionHandler((e, _) -> root.reportUsageError(e));
    commandLine.setExecutionExceptionHandler((e, failed, _) -> root.reportFailure(e, failed));
    commandLine.setExecutionStrategy(parsed -> {
      if (root.debug) {
        // The log level must be set before the first logger is created.
        System.setProperty("mirrorctl.log", "debug");
      }
      NodeRequestCommandGroup.propagateSocket(parsed);
      return new CommandLine.RunLast().execute(parsed);
    });
    return commandLine;
  }

  @Override
  public Integer call() {
    throw new ParameterException(spec.commandLine(), "no command given");
  }

  @Override
  public Optional<ZooKeeperOptions> clusterOf(Path nodeFile) throws IOException {
    return ConfiguredZooKeeper.read(nodeFile, this);
  }

  @Override
  public CommandLine newParser(String... arguments) {
    return commandLineFor(arguments);
  }

  @Override
  public Console console(CommandLine commandLine) {
    ReportFormat format =
        json ? ReportFormat.JSON : export ? ReportFormat.EXPORT : ReportFormat.TEXT;
    return new Console(
        commandLine.getOut(),
        commandLine.getErr(),
        format,
        Console.standardErrorIsTerminal(),
        Console.standardOutputHasColours(System.getenv()));
  }

  private int reportUsageError(ParameterException e) {
    console(e.getCommandLine())
        .printFailure(new CommandFailure(ExitCode.USAGE, UsageErrorFormatter.message(e)));
    return ExitCode.USAGE.code();
  }

  private int reportFailure(Exception e, CommandLine commandLine) {
    if (e instanceof ParameterException p) {
      return reportUsageError(p);
    }
    CommandFailure failure = CommandFailure.of(e);
    console(commandLine).printFailure(failure);
    if (debug) {
      e.printStackTrace(commandLine.getErr());
    }
    return failure.code().code();
  }

  static final class Version implements IVersionProvider {
    @Override
    public String[] getVersion() {
      BuildIdentity build = BuildIdentity.current();
      return new String[] {
        "mirrorctl " + build.version().orElse("of no release"),
        "commit " + build.commit().map(commit -> commit + ", build " + build).orElse("unknown")
      };
    }
  }
}
