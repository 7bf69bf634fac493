package io.mirrorctl.volume.state;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.Splitter;
import com.google.common.primitives.Ints;
import java.time.Instant;
import java.util.Collections;
import java.util.Comparator;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * How many scheduled snapshots of a volume are kept, which also determines how often one is taken.
 *
 * @param counts the number of periods of each kind. It is empty if the schedule is off
 */
public record SnapshotPolicy(Map<SchedulePeriod, Integer> counts) {
  public static final SnapshotPolicy OFF = new SnapshotPolicy(Map.of());

  private static final Pattern RULE = Pattern.compile("(hourly|daily|weekly|monthly)=([0-9]+)");

  public SnapshotPolicy {
    counts = Collections.unmodifiableMap(new TreeMap<>(counts));
  }

  /**
   * Parses {@code off}, or rules such as {@code hourly=24,daily=7}.
   *
   * @throws IllegalArgumentException if the text has another form
   */
  public static SnapshotPolicy parse(String text) {
    if (text.equals("off")) {
      return OFF;
    }
    Map<SchedulePeriod, Integer> counts = new TreeMap<>();
    for (String rule : Splitter.on(',').trimResults().split(text)) {
      Matcher parts = RULE.matcher(rule);
      checkArgument(
          parts.matches(),
          "\"%s\" is not a rule for keeping snapshots; write off, or join hourly=N, daily=N, weekly=N or monthly=N with commas, such as hourly=24,daily=7",
          rule);
      var period = SchedulePeriod.valueOf(parts.group(1).toUpperCase(Locale.ROOT));
      Integer count = Ints.tryParse(parts.group(2));
      checkArgument(
          count != null && count > 0 && count < VolumeLimits.MAX_SCHEDULED,
          "the number in %s must be between 1 and %s; omit a rule that should keep nothing",
          rule,
          VolumeLimits.MAX_SCHEDULED - 1);
      checkArgument(
          !counts.containsKey(period), "%s appears twice; give each rule once", period.word());
      counts.put(period, count);
    }
    return new SnapshotPolicy(counts);
  }

  public boolean isOff() {
    return counts.isEmpty();
  }

  /** Returns how many snapshots the policy needs at most. A new one precedes each deletion. */
  public int maxSnapshots() {
    return isOff() ? 0 : 1 + counts.values().stream().mapToInt(Integer::intValue).sum();
  }

  /** Returns the first start of any period after a time. The policy must not be off. */
  public Instant nextPeriod(Instant time) {
    return counts.keySet().stream()
        .map(period -> period.end(time))
        .min(Comparator.naturalOrder())
        .orElseThrow();
  }

  /** Returns the text that {@link #parse} accepts. */
  @Override
  public String toString() {
    return isOff()
        ? "off"
        : counts.entrySet().stream()
            .map(rule -> rule.getKey().word() + "=" + rule.getValue())
            .collect(Collectors.joining(","));
  }
}
