package io.mirrorctl.cli.attach;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.nbd.failover.FailoverSettings;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;

/** The options of {@code failover} that change the settings. */
final class FailoverChangeOptions {
  @Option(
      names = "--add",
      paramLabel = "UNIT",
      description = "Start this unit after the others. Repeat this option for several units.")
  private List<String> added = new ArrayList<>();

  @Option(
      names = "--remove",
      paramLabel = "UNIT",
      description = "Stop this unit, and take it out of the failover.")
  private List<String> removed = new ArrayList<>();

  @Option(
      names = "--address",
      paramLabel = "CIDR",
      description = "Replace the service address with one such as 10.0.0.50/24, or with none.")
  private Optional<String> address = Optional.empty();

  @Mixin private HealthOptions health;

  boolean isGiven() {
    return !added.isEmpty() || !removed.isEmpty() || address.isPresent() || health.isGiven();
  }

  /**
   * Returns the changed settings, with the same revision.
   *
   * @throws IllegalArgumentException if the options are invalid
   */
  FailoverSettings applyTo(FailoverSettings current) {
    boolean isRaw = current.directory().isEmpty();
    Set<String> units = new LinkedHashSet<>(current.units());
    for (String text : removed) {
      String unit = FailoverOptions.unitName(text, isRaw);
      checkArgument(
          current.units().contains(unit),
          "--remove %s: the failover has no such unit; it has %s",
          text,
          current.units().isEmpty() ? "none" : String.join(", ", current.units()));
      units.remove(unit);
    }
    added.forEach(text -> units.add(FailoverOptions.unitName(text, isRaw)));
    return new FailoverSettings(
        current.directory(),
        List.copyOf(units),
        address
            .or(current::address)
            .filter(text -> !text.equals("none"))
            .map(text -> ServiceAddress.parse(text).toString()),
        health.applyTo(current.health()),
        current.revision());
  }
}
