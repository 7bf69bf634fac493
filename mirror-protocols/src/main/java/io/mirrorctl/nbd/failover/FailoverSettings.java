package io.mirrorctl.nbd.failover;

import com.google.common.base.Splitter;
import com.google.common.primitives.Longs;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The settings that all candidates of an array share. Records and requests hold them as a map whose
 * keys are the options that users type.
 *
 * @param directory the mount point; empty if the services use the raw device
 * @param units the units that the holder starts, in their order
 * @param address the service address with its prefix length
 * @param revision the number of changes since the first host enrolled
 */
public record FailoverSettings(
    Optional<String> directory,
    List<String> units,
    Optional<String> address,
    Optional<Health> health,
    long revision) {
  static final String REVISION = "revision";

  /**
   * The stored settings of hosts that hold a volume for Kubernetes pods. No other settings equal
   * them, so such hosts and those of {@code attach --failover} refuse each other.
   */
  public static final Map<String, String> FOR_PODS = Map.of("kubernetes", "pods");

  /**
   * A shell command whose exit status tells whether the services work.
   *
   * @param timeout how long it may keep failing, or take to answer
   */
  public record Health(String command, Duration timeout) {
    public static final Duration DEFAULT_TIMEOUT = Duration.ofMinutes(1);
  }

  public FailoverSettings {
    units = List.copyOf(units);
  }

  /** Reads the result of {@link #toMap}. A missing or invalid value counts as its default. */
  public static FailoverSettings of(Map<String, String> values) {
    Duration timeout =
        number(values, "--health-timeout").map(Duration::ofSeconds).orElse(Health.DEFAULT_TIMEOUT);
    return new FailoverSettings(
        text(values, "--at"),
        text(values, "--start").map(Splitter.on(' ')::splitToList).orElse(List.of()),
        text(values, "--address"),
        text(values, "--health").map(command -> new Health(command, timeout)),
        revisionOf(values));
  }

  static long revisionOf(Map<String, String> values) {
    return number(values, REVISION).orElse(0L);
  }

  private static Optional<String> text(Map<String, String> values, String key) {
    return Optional.ofNullable(values.get(key)).filter(value -> !value.isEmpty());
  }

  private static Optional<Long> number(Map<String, String> values, String key) {
    return text(values, key)
        .map(Longs::tryParse)
        .filter(number -> number > 0 && number <= Integer.MAX_VALUE);
  }

  /** Returns the stored form. Settings that release 0.6 supports have the same form as there. */
  public Map<String, String> toMap() {
    Map<String, String> values = new TreeMap<>();
    values.put("--at", directory.orElse(""));
    values.put("--start", String.join(" ", units));
    values.put("--address", address.orElse(""));
    health.ifPresent(check -> {
      values.put("--health", check.command());
      values.put("--health-timeout", Long.toString(check.timeout().toSeconds()));
    });
    if (revision > 0) {
      values.put(REVISION, Long.toString(revision));
    }
    return values;
  }

  /** Returns the arguments of {@code mirrorctl attach ARRAY} that specify these settings. */
  public List<String> arguments() {
    List<String> words = new ArrayList<>();
    directory.ifPresent(path -> words.addAll(List.of("--at", path)));
    words.add("--failover");
    units.forEach(unit -> words.addAll(List.of("--start", unit)));
    address.ifPresent(cidr -> words.addAll(List.of("--address", cidr)));
    health.ifPresent(check ->
        words.addAll(
            List.of(
                "--health",
                check.command(),
                "--health-timeout",
                check.timeout().toSeconds() + "s")));
    return words;
  }

  /** Returns the same settings with another revision. */
  public FailoverSettings withRevision(long number) {
    return new FailoverSettings(directory, units, address, health, number);
  }

  /** Returns whether these settings need a later release than 0.6. */
  public boolean needCurrentRelease() {
    return directory.isEmpty()
        || health.isPresent()
        || revision > 0
        || units.stream().anyMatch(unit -> unit.endsWith(".mount"));
  }
}
