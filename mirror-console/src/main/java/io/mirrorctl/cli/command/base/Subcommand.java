package io.mirrorctl.cli.command.base;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayNames;
import io.mirrorctl.node.daemon.control.ControlSocket;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.disks.Disks;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.Spec;

/** A command below {@code mirrorctl}, or below one of its commands. */
public abstract class Subcommand implements Callable<Integer> {
  @Spec private CommandSpec spec;

  private @Nullable DiskAliases aliases;

  /** The command {@code mirrorctl}, as the commands below it know it. */
  public interface Root {
    /** Where a command prints, in the format that the user has chosen. */
    Console console(CommandLine command);

    /** Another command line, which can parse these arguments. */
    CommandLine parserOf(String... arguments);
  }

  @Override
  public final Integer call() throws IOException, InterruptedException {
    Console console = root().console(spec.commandLine());
    ExitCode code = run(console);
    console.checkOut();
    return code.code();
  }

  protected final Root root() {
    return (Root) spec.root().userObject();
  }

  /** The command as picocli knows it. */
  protected final CommandSpec spec() {
    return spec;
  }

  /** Returns the local node. Commands that have the option {@code --socket} override this. */
  protected NodeClient node() {
    return new NodeClient(ControlSocket.ofNode());
  }

  final DiskAliases aliases() {
    if (aliases == null) {
      aliases = new DiskAliases(this::node);
    }
    return aliases;
  }

  /** Does the work. */
  protected abstract ExitCode run(Console console) throws IOException, InterruptedException;

  /** Before the first logger is made; unless somebody has named another level. */
  protected static void logErrorsOnly() {
    if (System.getProperty("mirrorctl.log", "").isEmpty()) {
      System.setProperty("mirrorctl.log", "error");
    }
  }

  /** What is wrong with the command line. */
  @FormatMethod
  protected final ParameterException usage(@FormatString String text, Object... arguments) {
    return new ParameterException(spec.commandLine(), text.formatted(arguments));
  }

  /** Reads something that was typed; an {@link IllegalArgumentException} is an error of usage. */
  protected final <T> T parsed(Supplier<T> parser) {
    try {
      return parser.get();
    } catch (IllegalArgumentException e) {
      throw new ParameterException(spec.commandLine(), e.getMessage(), e);
    }
  }

  /** An array's name from the command line. */
  protected final String array(String typed) {
    return parsed(() -> ArrayNames.check(typed));
  }

  /** The value of an option that takes a time. */
  protected final Duration time(String option, String typed) {
    return parsed(() -> TimeOption.parse(option, typed));
  }

  /** The disk as every command and node names it. */
  protected final String disk(String typed) {
    return parsed(() -> Disks.name(aliases().resolve(typed)));
  }

  /** The disks as every command and node names them. */
  protected final List<String> disks(List<String> typed) {
    return typed.stream().map(this::disk).toList();
  }

  /** As {@link #disks}; refuses a disk that is named twice, by whatever path. */
  protected final List<String> distinctDisks(List<String> typed) {
    List<String> names = disks(typed);
    for (int i = 0; i < names.size(); i++) {
      for (int j = 0; j < i; j++) {
        if (isSameDisk(names.get(i), names.get(j))) {
          throw usage("%s and %s are the same disk", typed.get(j), typed.get(i));
        }
      }
    }
    return names;
  }

  /** Whether two paths lead to one disk. */
  protected static boolean isSameDisk(String a, String b) {
    try {
      return a.equals(b) || Files.isSameFile(Path.of(a), Path.of(b));
    } catch (IOException | InvalidPathException e) {
      return false; // opening them will show more
    }
  }

  /** Of commands that can say what they would do. */
  public static final class DryRunOption {
    @Option(
        names = "--dry-run",
        description =
            "Validate the request and print what would be done, without changing anything."
                + " If validation fails, the exit status is that of the real command.")
    private boolean given;

    /** Whether nothing is to be changed. */
    public boolean isGiven() {
      return given;
    }
  }
}
