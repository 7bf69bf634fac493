package io.mirrorctl.cli.upgrade;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.host.EnvironmentFileChecker;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.process.JavaCommandLine;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Checks that the installed version accepts the settings of a service. It runs the command of the
 * service with {@code --check} in a transient unit, so that systemd itself reads the environment
 * files and expands their variables.
 */
record ServerCheck(HostSystem host, List<NodeUnit> nodes, Consumer<String> notes) {
  private static final String OPT_OUT_OPTION = "--insecure ";

  private static final String NOT_UTF_8 = "is not UTF-8 text";

  /** A file replaces {@code systemd-run --pipe}, which needs D-Bus. */
  private static final String OUTPUT = "/run/mirrorctl-upgrade.check";

  private static final Pattern LISTEN = Pattern.compile("(.+) \\(Stream\\)");

  /**
   * Checks a node, a disk server or a ZooKeeper server.
   *
   * @throws CommandException if the service would not start
   */
  void check(SystemdUnit unit) throws IOException {
    checkEnvironmentFiles(unit);
    Optional<String> fault = findFault(unit, command -> command);
    if (fault.isPresent()) {
      throw rejection(unit, fault.get());
    }
  }

  /**
   * Checks that this program, which need not be the installed one, would not refuse a server for
   * its lack of authentication, or for the encoding of its configuration. Other faults are only
   * reported, because they are not new.
   *
   * @throws CommandException if the service needs credentials, the opt-out, or a file in UTF-8
   */
  void checkAuthentication(SystemdUnit unit) throws IOException {
    Optional<String> fault =
        findFault(
            unit,
            command ->
                JavaCommandLine.command(
                    List.of("-XX:TieredStopAtLevel=1", JavaCommandLine.SERIAL_GC),
                    command.subList(1, command.size())));
    if (fault.flatMap(ServerCheck::missingOptOut).isPresent()
        || fault.filter(reason -> reason.contains(NOT_UTF_8)).isPresent()) {
      throw rejection(unit, fault.orElseThrow());
    }
    fault.ifPresent(
        reason -> notes.accept("%s would not start: %s".formatted(unit.name(), reason)));
  }

  private Optional<String> findFault(SystemdUnit unit, UnaryOperator<List<String>> program)
      throws IOException {
    Optional<List<String>> command = ServiceUnits.command(host, unit);
    if (command.isEmpty()) {
      notes.accept(
          "the settings of %s cannot be checked, because a script starts the program"
              .formatted(unit.name()));
      return Optional.empty();
    }
    List<String> words = checkCommand(unit, program.apply(command.get()));
    Files.deleteIfExists(host.path(OUTPUT));
    try {
      var _ = host.programs().run(words);
      return Optional.empty();
    } catch (IOException e) {
      return Optional.of(
          host.read(OUTPUT)
              .orElse("")
              .lines()
              .filter(line -> line.startsWith("mirrorctl: ") && !line.contains(": note: "))
              .map(line -> line.substring("mirrorctl: ".length()))
              .findFirst()
              .orElse(String.valueOf(e.getMessage())));
    } finally {
      Files.deleteIfExists(host.path(OUTPUT));
    }
  }

  /** Checks that the environment files of any service exist, and that systemd ignores no line. */
  void checkEnvironmentFiles(SystemdUnit unit) throws CommandException {
    for (String entry : unit.environmentFiles()) {
      String file = entry.replaceFirst("^-", "");
      if (entry.equals(file) && !file.contains("*") && Files.notExists(host.path(file))) {
        throw rejection(unit, file + " does not exist");
      }
      Optional<String> fault = EnvironmentFileChecker.check(host.path(file));
      if (fault.isPresent()) {
        throw rejection(unit, fault.get());
      }
    }
  }

  private List<String> checkCommand(SystemdUnit unit, List<String> command) {
    List<String> words = new ArrayList<>();
    Collections.addAll(
        words,
        "systemd-run",
        "--quiet",
        "--collect",
        "--description=Check of the settings of " + unit.name(),
        "--property=Type=oneshot",
        "--property=TimeoutStartSec=120",
        "--property=StandardOutput=file:" + OUTPUT,
        // These options may name a port or a file that the running service uses.
        "--property=UnsetEnvironment=MIRRORCTL_JAVA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS");
    for (String property : List.of("Environment", "User", "Group", "WorkingDirectory")) {
      if (!unit.get(property).isEmpty()) {
        words.add("--property=%s=%s".formatted(property, unit.get(property)));
      }
    }
    unit.environmentFiles().forEach(file -> words.add("--property=EnvironmentFile=" + file));
    words.add("--");
    words.addAll(command);
    words.add("--check");
    if (!command.contains("zookeeper")
        && nodes.stream()
            .noneMatch(node ->
                node.unit().name().equals(unit.name()) && !node.option("--nbd").isEmpty())) {
      socketAddress(unit).ifPresent(address -> words.add("--nbd=" + address));
    }
    return words;
  }

  /** Returns the address of the socket that systemd would pass to a service. */
  private Optional<String> socketAddress(SystemdUnit unit) {
    for (String trigger : unit.units("TriggeredBy")) {
      try {
        Matcher listen = LISTEN.matcher(host.systemd().property(trigger, "Listen"));
        if (listen.find()) {
          return Optional.of((listen.group(1).startsWith("/") ? "unix:" : "") + listen.group(1));
        }
      } catch (IOException _) {
        // The check then reports that the address is missing.
      }
    }
    return Optional.empty();
  }

  /** The check runs in another process, whose refusals name the option that overrides them. */
  private static Optional<Insecure> missingOptOut(String reason) {
    return Stream.of(Insecure.values())
        .filter(protocol -> reason.contains(OPT_OUT_OPTION + protocol))
        .findFirst();
  }

  /** Returns how to turn authentication off in a way that the running release ignores. */
  static String optOutAdvice(SystemdUnit unit, Insecure protocol) {
    String others =
        Splitter.on(' ')
            .splitToStream(unit.get("Environment"))
            .filter(word -> word.matches("MIRRORCTL_INSECURE=.+"))
            .map(word -> word + ",")
            .findFirst()
            .orElse("MIRRORCTL_INSECURE=");
    return "Release 0.6 rejects --insecure, so to opt out while it is installed or running, "
        + variableAdvice(unit, others + protocol);
  }

  static String variableAdvice(SystemdUnit unit, String assignment) {
    return "run systemctl edit %s, and enter the lines [Service] and Environment=%s"
        .formatted(unit.name(), assignment);
  }

  private static CommandException rejection(SystemdUnit unit, String reason) {
    Optional<Insecure> protocol = missingOptOut(reason);
    if (protocol.isPresent()) {
      return new CommandException(
          ExitCode.USAGE,
          "%s would not start with the new version, and was left as it is: %s. %s%s. Then repeat this command"
              .formatted(
                  unit.name(),
                  reason,
                  protocol.get() == Insecure.NBD
                      ? "With release 0.6, --tls-ca also needs --tls-client-certs. "
                      : "",
                  optOutAdvice(unit, protocol.get())));
    }
    return new CommandException(
        ExitCode.USAGE,
        ("%s would not start with the installed version: %s. The service was left as it is; correct"
                + " this, or stop and disable the service, and repeat this command")
            .formatted(unit.name(), reason));
  }
}
