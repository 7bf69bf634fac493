package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.nbd.NbdUri;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * The short names of a cluster's disks, such as {@code h1:sdb}, which commands accept in place of
 * URLs. Text for people uses these names, whereas JSON keys and metric labels keep the URLs.
 *
 * @param urls the URLs of the disks, by short name
 * @param members the pool of each member of a volume, by the member's path or URL
 */
public record ShortDiskNames(
    Map<String, String> urls,
    @JsonInclude(JsonInclude.Include.NON_EMPTY) Map<String, String> members) {
  public static final ShortDiskNames NONE = new ShortDiskNames(Map.of());

  /** A URL within a sentence, without the punctuation that follows it. */
  private static final Pattern URL =
      Pattern.compile("\\bnbds?(\\+unix)?://[^\\s'\"()]*[^\\s'\"().,;:]");

  /** A name that can replace a URL in a shell command without quotes. */
  private static final Pattern PLAIN_NAME = Pattern.compile("\\w[\\w.-]*:[\\w.-]+");

  public ShortDiskNames(Map<String, String> urls, @Nullable Map<String, String> members) {
    this.urls = Map.copyOf(urls);
    this.members = members == null ? Map.of() : Map.copyOf(members);
  }

  public ShortDiskNames(Map<String, String> urls) {
    this(urls, Map.of());
  }

  /** Returns names under which each volume's only member in a pool has the name of that pool. */
  public ShortDiskNames withMembersOf(PoolOverview overview) {
    Map<String, String> pools = new HashMap<>();
    for (PoolOverview.Volume volume : overview.volumes()) {
      for (PoolOverview.Member member : volume.members()) {
        if (volume.members().stream().filter(one -> one.pool().equals(member.pool())).count()
            == 1) {
          pools.put(member.disk(), member.pool());
        }
      }
    }
    return new ShortDiskNames(urls, pools);
  }

  /**
   * Returns the short name of a disk. A disk that several nodes list has none, because no name
   * tells which host has it.
   */
  public Optional<String> find(String disk) {
    if (members.containsKey(disk)) {
      return Optional.of(members.get(disk));
    }
    List<String> names =
        urls.keySet().stream().filter(name -> isSameExport(urls.get(name), disk)).toList();
    return names.size() == 1
        ? Optional.of(names.getFirst()).filter(PLAIN_NAME.asMatchPredicate())
        : Optional.empty();
  }

  /** Replaces each URL and each member's path in the text that has a short name. */
  public String shorten(String text) {
    String result = text;
    for (Map.Entry<String, String> member : members.entrySet()) {
      result = result.replace(member.getKey(), member.getValue());
    }
    return shortenUrls(result);
  }

  private String shortenUrls(String text) {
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
