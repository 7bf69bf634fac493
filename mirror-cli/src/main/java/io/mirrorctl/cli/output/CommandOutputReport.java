package io.mirrorctl.cli.output;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableList;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import org.jspecify.annotations.Nullable;

/**
 * The result of a command, independent of its output format. Each part has a key for
 * machine-readable output, a label for human-readable output, or both. A part without a key is
 * omitted from machine-readable output, and a part without a label is omitted from human-readable
 * output.
 *
 * <p>Threading: immutable.
 *
 * @param parts the parts in the order in which they are printed
 */
public record CommandOutputReport(ImmutableList<Part> parts) {

  /** A part of a report. */
  public sealed interface Part {
    /**
     * Returns the part's key, or an empty string if the part is omitted from machine-readable
     * output.
     */
    String key();
  }

  /**
   * A single value.
   *
   * @param label the label; empty if the field is omitted from human-readable output
   * @param value null, a Boolean, Integer, Long, Double or String, or a List of these
   * @param text the human-readable form of the value
   */
  public record Field(String key, String label, Object value, String text) implements Part {
    public Field {
      checkArgument(isValue(value), "%s has an unsupported value: %s", key, value);
    }

    private static boolean isValue(Object value) {
      return switch (value) {
        case null -> true;
        case Boolean _, Integer _, Long _, Double _, String _ -> true;
        case List<?> list -> list.stream().allMatch(Field::isValue);
        default -> false;
      };
    }
  }

  /** A line of text that appears only in human-readable output. */
  public record Line(String text, OutputSeverity tone) implements Part {
    @Override
    public String key() {
      return "";
    }
  }

  /**
   * A nested report.
   *
   * @param title the heading in human-readable output; if empty, the group appears only in
   *     machine-readable output
   */
  public record Group(String key, String title, CommandOutputReport report) implements Part {}

  /**
   * A list of reports of the same kind.
   *
   * @param table whether human-readable output shows one row for each report, instead of one report
   *     below the other
   */
  public record Items(String key, ImmutableList<CommandOutputReport> reports, boolean table)
      implements Part {}

  public static Builder builder() {
    return new Builder();
  }

  /**
   * A builder that collects the parts of a {@link CommandOutputReport}. A field's value can be an
   * {@code Optional}. An empty {@code Optional} is output as null.
   */
  public static final class Builder {
    private final ImmutableList.Builder<Part> parts = ImmutableList.builder();

    private Builder() {}

    /** Adds a field whose value is printed unchanged. */
    @CanIgnoreReturnValue
    public Builder field(String key, String label, Object value) {
      return field(key, label, value, Objects.toString(unwrap(value), "none"));
    }

    /** Adds a field with a separate human-readable text. */
    @CanIgnoreReturnValue
    public Builder field(String key, String label, Object value, String text) {
      parts.add(new Field(key, label, unwrap(value), text));
      return this;
    }

    private static @Nullable Object unwrap(@Nullable Object value) {
      return switch (value) {
        case Optional<?> optional -> unwrap(optional.orElse(null));
        case OptionalInt number -> number.isPresent() ? number.getAsInt() : null;
        case OptionalLong number -> number.isPresent() ? number.getAsLong() : null;
        case List<?> list -> List.copyOf(list);
        case null, default -> value;
      };
    }

    /** Adds a field for machine-readable output only. */
    @CanIgnoreReturnValue
    public Builder data(String key, Object value) {
      return field(key, "", value, "");
    }

    /** Adds a field for human-readable output only. */
    @CanIgnoreReturnValue
    public Builder text(String label, String text) {
      return field("", label, null, text);
    }

    /** Adds a line for human-readable output only. */
    @CanIgnoreReturnValue
    public Builder line(String text) {
      return line(text, OutputSeverity.PLAIN);
    }

    /** Adds a line that is coloured if the output supports colours. */
    @CanIgnoreReturnValue
    public Builder line(String text, OutputSeverity severity) {
      parts.add(new Line(text, severity));
      return this;
    }

    /** Adds a nested report. */
    @CanIgnoreReturnValue
    public Builder group(String key, String title, CommandOutputReport report) {
      parts.add(new Group(key, title, report));
      return this;
    }

    /** Adds a nested report for machine-readable output only. */
    @CanIgnoreReturnValue
    public Builder group(String key, CommandOutputReport report) {
      return group(key, "", report);
    }

    /**
     * Adds a nested report for machine-readable output only. If the report is absent, the key gets
     * the value null.
     */
    @CanIgnoreReturnValue
    public Builder group(String key, Optional<CommandOutputReport> report) {
      return report.isPresent() ? group(key, report.get()) : data(key, null);
    }

    /**
     * Adds reports of the same kind, which appear as a table in human-readable output. The table's
     * header consists of the labels of the first report.
     */
    @CanIgnoreReturnValue
    public Builder table(String key, List<CommandOutputReport> rows) {
      parts.add(new Items(key, ImmutableList.copyOf(rows), true));
      return this;
    }

    /** Adds reports of the same kind, which are printed one below the other. */
    @CanIgnoreReturnValue
    public Builder items(String key, List<CommandOutputReport> reports) {
      parts.add(new Items(key, ImmutableList.copyOf(reports), false));
      return this;
    }

    /** Adds all parts of another report to this report. */
    @CanIgnoreReturnValue
    public Builder addAll(CommandOutputReport report) {
      parts.addAll(report.parts());
      return this;
    }

    public CommandOutputReport build() {
      return new CommandOutputReport(parts.build());
    }
  }
}
