package io.mirrorctl.cli.command.server;

import static java.util.Objects.requireNonNull;

import com.google.common.base.Splitter;
import com.google.common.collect.Sets;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.PlainListeners;
import io.mirrorctl.node.daemon.Insecure;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.ParameterException;
import picocli.CommandLine.Spec;

/** The option with which a server accepts clients that have no credentials. */
final class InsecureOption {
  /**
   * Release 0.6 rejects the option but ignores this variable, so it can be set before an upgrade.
   */
  private static final String VARIABLE = "MIRRORCTL_INSECURE";

  @Spec(Spec.Target.MIXEE)
  private @Nullable CommandSpec command;

  @Option(
      names = "--insecure",
      split = ",",
      paramLabel = "PROTOCOL",
      description =
          "Work without authentication for these protocols: ${COMPLETION-CANDIDATES}. Everyone who"
              + " can reach the port can then read and destroy the data. The environment variable "
              + VARIABLE
              + " adds to this list.")
  private List<Insecure> protocols = new ArrayList<>();

  /** Returns the protocols that need no authentication. They include {@link PlainListeners}. */
  Set<Insecure> protocols() {
    List<Insecure> all = new ArrayList<>(protocols);
    Splitter.on(',')
        .trimResults()
        .omitEmptyStrings()
        .split(System.getenv().getOrDefault(VARIABLE, ""))
        .forEach(name -> all.add(parse(name)));
    if (!isGiven("--tls-ca")
        && PlainListeners.cover(HostSystem.local(), values("--nbd"), values("--allow"))) {
      all.add(Insecure.NBD);
    }
    return Sets.immutableEnumSet(all);
  }

  private Insecure parse(String name) {
    return Stream.of(Insecure.values())
        .filter(protocol -> protocol.toString().equalsIgnoreCase(name))
        .findAny()
        .orElseThrow(() ->
            new ParameterException(
                requireNonNull(command).commandLine(),
                "%s may list only nbd, iscsi and zookeeper, not %s".formatted(VARIABLE, name)));
  }

  private boolean isGiven(String name) {
    return requireNonNull(command).commandLine().getParseResult().hasMatchedOption(name);
  }

  private List<String> values(String name) {
    OptionSpec option = requireNonNull(command).findOption(name);
    return option == null ? List.of() : option.<List<String>>getValue();
  }
}
