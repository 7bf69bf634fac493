package io.mirrorctl.cli.command.base;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayNameValidator;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.Spec;

/** The base class of the subcommands of {@code mirrorctl}, including nested ones. */
public abstract class Subcommand implements Callable<Integer> {
  @Spec private CommandSpec spec;

  private @Nullable DiskAliases aliases;
  private final WorkTracker work = new WorkTracker();

  /** The interface that the top-level {@code mirrorctl} command provides to its subcommands. */
  public interface Root {
    /** Returns the console on which a command prints, in the format that the user has chosen. */
    Console console(CommandLine command);

    /** Returns a new command line that can parse the given arguments. */
    CommandLine newParser(String... arguments);

    /** Returns how the node with the given configuration file reaches its ZooKeeper servers. */
    Optional<ZooKeeperOptions> clusterOf(Path nodeFile) throws IOException;
  }

  @Override
  public final Integer call() throws IOException, InterruptedException {
    Console console = root().console(spec.commandLine());
    ExitCode code;
    try (var _ = reportWorkOnSignal(console)) {
      code = run(console);
    } catch (IOException e) {
      throw work.onFailure(withServiceState(e));
    }
    console.checkOutputWritten();
    return code.code();
  }

  private IOException withServiceState(IOException failure) {
    return failure instanceof CommandException refusal
            && refusal.code() == ExitCode.NO_NODE
            && !(failure instanceof NodeClient.NodeDisconnectedException)
        ? NodeServiceState.at(node().socket()).explain(refusal)
        : failure;
  }

  private ShutdownHook reportWorkOnSignal(Console console) throws InterruptedException {
    try {
      return new ShutdownHook(
          "report-work",
          () ->
              work.onSignal()
                  .ifPresent(text -> console.note("the command was interrupted. %s", text)));
    } catch (IllegalStateException exiting) {
      throw (InterruptedException) new InterruptedException().initCause(exiting);
    }
  }

  /**
   * Returns the tracker of this command's work, which must observe the clients that change
   * something.
   */
  protected final WorkTracker work() {
    return work;
  }

  protected final Root root() {
    return (Root) spec.root().userObject();
  }

  /** Returns picocli's model of this command. */
  protected final CommandSpec spec() {
    return spec;
  }

  /**
   * Returns a client for the local node. Commands that have the option {@code --socket} override
   * this method.
   */
  protected NodeClient node() {
    return new NodeClient(ControlSocketFile.defaultClientPath(), work);
  }

  final DiskAliases aliases() {
    if (aliases == null) {
      aliases = new DiskAliases(this::node);
    }
    return aliases;
  }

  /** Executes the command. */
  protected abstract ExitCode run(Console console) throws IOException, InterruptedException;

  /**
   * Restricts logging to errors, unless another level has been configured. Must be called before
   * the first logger is created.
   */
  protected static void logErrorsOnly() {
    if (System.getProperty("mirrorctl.log", "").isEmpty()) {
      System.setProperty("mirrorctl.log", "error");
    }
  }

  /** Returns an exception that reports a usage error. */
  @FormatMethod
  protected final ParameterException usage(@FormatString String text, Object... arguments) {
    return new ParameterException(spec.commandLine(), text.formatted(arguments));
  }

  /** Parses user input, and reports an {@link IllegalArgumentException} as a usage error. */
  protected final <T> T parseArgument(Supplier<T> parser) {
    try {
      return parser.get();
    } catch (IllegalArgumentException e) {
      throw new ParameterException(spec.commandLine(), e.getMessage(), e);
    }
  }

  /** Validates an array name from the command line. */
  protected final String array(String input) {
    return parseArgument(() -> ArrayNameValidator.check(input));
  }

  /** Parses the value of an option that takes a duration. */
  protected final Duration parseDuration(String option, String input) {
    return parseArgument(() -> DurationOptionParser.parse(option, input));
  }

  /**
   * Returns the canonical name of a disk. All commands and nodes identify the disk by this name.
   */
  protected final String disk(String input) {
    return parseArgument(() -> DiskOpener.canonicalName(aliases().resolve(input)));
  }

  /**
   * Returns the canonical names of the given disks. All commands and nodes identify a disk by its
   * canonical name.
   */
  protected final List<String> disks(List<String> input) {
    return input.stream().map(this::disk).toList();
  }

  /**
   * Works like {@link #disks}, but rejects a disk that is named twice, even through different
   * paths.
   */
  protected final List<String> distinctDisks(List<String> input) {
    List<String> names = disks(input);
    for (int i = 0; i < names.size(); i++) {
      for (int j = 0; j < i; j++) {
        if (isSameDisk(names.get(i), names.get(j))) {
          throw usage("%s and %s are the same disk", input.get(j), input.get(i));
        }
      }
    }
    return names;
  }

  /** Returns whether two paths refer to the same disk. */
  protected static boolean isSameDisk(String a, String b) {
    try {
      return a.equals(b) || Files.isSameFile(Path.of(a), Path.of(b));
    } catch (IOException | InvalidPathException e) {
      return false; // Opening the disks will report the problem in more detail.
    }
  }

  /** The command-line option that requests a dry run. */
  public static final class DryRunOption {
    @Option(
        names = "--dry-run",
        description =
            "Validate the request and print what would be done, without changing anything."
                + " If validation fails, the exit status is that of the real command.")
    private boolean given;

    /** Returns whether a dry run was requested. */
    public boolean isGiven() {
      return given;
    }
  }
}
