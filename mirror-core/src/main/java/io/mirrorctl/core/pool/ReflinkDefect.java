package io.mirrorctl.core.pool;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Recognizes the kernels in which a write to an XFS file can damage the files that share its blocks
 * (CVE-2026-64600). A version number that proves nothing is treated as safe.
 */
public final class ReflinkDefect {
  /** The first release of each kernel series that has the fix. */
  private static final Map<String, Integer> FIXED_KERNELS = Map.of("6.1", 178, "6.12", 96);

  /** Matches an upstream version. The patch level 0 of many distributions reveals nothing. */
  private static final Pattern KERNEL =
      Pattern.compile("(?:^| Debian )(\\d+\\.\\d+)\\.([1-9]\\d{0,3})");

  private ReflinkDefect() {}

  /** Works like {@link #of} for the running kernel. */
  static Optional<String> ofRunningKernel() {
    String version;
    try {
      version = String.join("", Files.readAllLines(Path.of("/proc/sys/kernel/version")));
    } catch (IOException _) {
      version = "";
    }
    return of(System.getProperty("os.version", ""), version);
  }

  /**
   * Describes the defect and its remedy, if a kernel is known to have it.
   *
   * @param release the output of {@code uname -r}
   * @param version the output of {@code uname -v}, where Debian 12 has the upstream version
   */
  public static Optional<String> of(String release, String version) {
    for (String text : List.of(release, version)) {
      Matcher kernel = KERNEL.matcher(text);
      if (kernel.find()) {
        return Optional.ofNullable(FIXED_KERNELS.get(kernel.group(1)))
            .filter(fixed -> Integer.parseInt(kernel.group(2)) < fixed)
            .map(fixed ->
                "XFS in Linux %1$s.%2$s can let a write to a volume damage its snapshots (CVE-2026-64600); boot Linux %1$s.%3$s or later"
                    .formatted(kernel.group(1), kernel.group(2), fixed));
      }
    }
    return Optional.empty();
  }
}
