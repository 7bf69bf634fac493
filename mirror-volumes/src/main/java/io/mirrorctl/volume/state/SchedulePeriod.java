package io.mirrorctl.volume.state;

import java.time.DayOfWeek;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.temporal.ChronoUnit;
import java.util.Locale;

/** The kinds of periods for which a {@link SnapshotPolicy} keeps snapshots. All are in UTC. */
public enum SchedulePeriod {
  HOURLY(ChronoUnit.HOURS),
  DAILY(ChronoUnit.DAYS),
  /** A week begins on Monday. */
  WEEKLY(ChronoUnit.WEEKS),
  MONTHLY(ChronoUnit.MONTHS);

  private final ChronoUnit unit;

  SchedulePeriod(ChronoUnit unit) {
    this.unit = unit;
  }

  /** Returns the start of the period that contains a time. */
  public Instant start(Instant time) {
    OffsetDateTime day = time.truncatedTo(ChronoUnit.DAYS).atOffset(ZoneOffset.UTC);
    return switch (this) {
      case HOURLY, DAILY -> time.truncatedTo(unit);
      case WEEKLY -> day.with(DayOfWeek.MONDAY).toInstant();
      case MONTHLY -> day.withDayOfMonth(1).toInstant();
    };
  }

  /** Returns the start of the period after the one that contains a time. */
  Instant end(Instant time) {
    return start(time).atOffset(ZoneOffset.UTC).plus(1, unit).toInstant();
  }

  /** Returns the word that a policy uses. */
  String word() {
    return name().toLowerCase(Locale.ROOT);
  }
}
