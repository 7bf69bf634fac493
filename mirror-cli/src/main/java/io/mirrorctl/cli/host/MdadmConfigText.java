package io.mirrorctl.cli.host;

import io.mirrorctl.core.format.MdUuid;
import java.util.List;
import java.util.Locale;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * The text of an mdadm configuration file, or the output of {@code mdadm --detail --scan}. An entry
 * starts with a keyword in the first column, and continues on indented lines.
 */
record MdadmConfigText(String text) {
  private static final Pattern ENTRY_START = Pattern.compile("(?m)^(?=[^\\s#])");
  private static final Pattern COMMENT = Pattern.compile("(?m)(^|[ \\t])#.*");

  /** Matches the keyword, which may be abbreviated, and captures the rest of the entry. */
  private static final Pattern ARRAY = Pattern.compile("(?is)(?:INACTIVE-)?ARR(?:AY?)?(\\s.*)");

  private static final Pattern ARRAY_UUID = Pattern.compile("(?i)\\sUUID=[\"']?([-:.0-9a-f]+)");

  static String ignoreLine(UUID array) {
    return "ARRAY <ignore> UUID=" + MdUuid.format(array);
  }

  /** Returns whether any entry names the array. */
  boolean lists(UUID array) {
    return entries().stream().anyMatch(entry -> names(entry, array));
  }

  boolean ignores(UUID array) {
    return entries().stream().anyMatch(entry -> names(entry, array) && isIgnore(entry));
  }

  /** Returns the lines that begin with {@code ARRAY}, spelled exactly like that. */
  List<String> arrayLines() {
    return text.lines().filter(line -> line.startsWith("ARRAY")).toList();
  }

  /** Returns this text with the entries that assemble the array turned into comments. */
  MdadmConfigText withoutAssemblyOf(UUID array) {
    return new MdadmConfigText(
        entries().stream()
            .map(entry ->
                names(entry, array) && !isIgnore(entry)
                    ? entry.replaceAll("(?m)^(?=[ \\t]*[^\\s#])", "# Disabled by mirrorctl: ")
                    : entry)
            .collect(Collectors.joining()));
  }

  MdadmConfigText withLine(String line) {
    return new MdadmConfigText(
        text + (text.isEmpty() || text.endsWith("\n") ? "" : "\n") + line + "\n");
  }

  private List<String> entries() {
    return ENTRY_START.splitAsStream(text).toList();
  }

  private static boolean names(String entry, UUID array) {
    Matcher keyword = ARRAY.matcher(withoutComments(entry));
    if (!keyword.matches()) {
      return false;
    }
    Matcher uuid = ARRAY_UUID.matcher(keyword.group(1));
    return uuid.find() && digits(uuid.group(1)).equals(digits(MdUuid.format(array)));
  }

  private static boolean isIgnore(String entry) {
    return withoutComments(entry).toLowerCase(Locale.ROOT).contains("<ignore>");
  }

  private static String withoutComments(String entry) {
    return COMMENT.matcher(entry).replaceAll("");
  }

  private static String digits(String uuid) {
    return uuid.replaceAll("[-:.]", "").toLowerCase(Locale.ROOT);
  }
}
