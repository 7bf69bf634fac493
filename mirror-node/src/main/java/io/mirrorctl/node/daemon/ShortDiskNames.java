package io.mirrorctl.node.daemon;

import io.mirrorctl.nbd.NbdUri;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The short names of a cluster's disks, such as {@code h1:sdb}, which commands accept in place of
 * URLs. Text for people uses these names, whereas JSON keys and metric labels keep the URLs.
 *
 * @param urls the URLs of the disks, by short name
 */
public record ShortDiskNames(Map<String, String> urls) {
  public static final ShortDiskNames NONE = new ShortDiskNames(Map.of());

  /** A URL within a sentence, without the punctuation that follows it. */
  private static final Pattern URL =
      Pattern.compile("\\bnbds?(\\+unix)?://[^\\s'\"()]*[^\\s'\"().,;:]");

  /** A name that can replace a URL in a shell command without quotes. */
  private static final Pattern PLAIN_NAME = Pattern.compile("\\w[\\w.-]*:[\\w.-]+");

  public ShortDiskNames {
    urls = Map.copyOf(urls);
  }

  /**
   * Returns the short name of a disk. A disk that several nodes list has none, because no name
   * tells which host has it.
   */
  public Optional<String> find(String disk) {
    List<String> names =
        urls.keySet().stream().filter(name -> isSameExport(urls.get(name), disk)).toList();
    return names.size() == 1
        ? Optional.of(names.getFirst()).filter(PLAIN_NAME.asMatchPredicate())
        : Optional.empty();
  }

  /** Replaces each URL in the text that has a short name. */
  public String shorten(String text) {
    return urls.isEmpty()
        ? text
        : URL.matcher(text)
            .replaceAll(url -> Matcher.quoteReplacement(find(url.group()).orElse(url.group())));
  }

  private static boolean isSameExport(String one, String other) {
    try {
      NbdUri first = NbdUri.parse(one);
      NbdUri second = NbdUri.parse(other);
      return first.address().equals(second.address()) && first.export().equals(second.export());
    } catch (IllegalArgumentException e) {
      return false;
    }
  }
}
