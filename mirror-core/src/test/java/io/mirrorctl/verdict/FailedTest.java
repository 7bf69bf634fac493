package io.mirrorctl.verdict;

import com.google.common.base.Ascii;
import com.google.common.base.MoreObjects;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import javax.xml.stream.XMLInputFactory;
import javax.xml.stream.XMLStreamConstants;
import javax.xml.stream.XMLStreamException;
import javax.xml.stream.XMLStreamReader;
import org.awaitility.core.ConditionTimeoutException;
import org.junit.jupiter.api.Tag;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * A test that failed, as Surefire reports it.
 *
 * @param test the top-level class
 * @param name class and method as people read them
 * @param error class of what was thrown
 * @param trace all that was thrown, with messages
 */
record FailedTest(String test, String name, String error, String trace) {
  /** Tag of classes whose failed checks mean lost data, order, locks or fences. */
  static final String SAFETY = "safety";

  /** Packages that check little else, so that their classes need no tag and cannot lack it. */
  private static final Pattern PACKAGES_OF_SAFETY =
      Pattern.compile(
          "io\\.mirrorctl\\.(core\\.(array|bitmap|block|resync)"
              + "|dlm(\\.(cluster|lock|member|message|simulation))?)");

  private static final int LONGEST_REASON = 300;
  private static final Pattern COMPARED_BYTES = Pattern.compile("\\bbytes\\[\\d+: ");
  private static final Pattern INNER =
      Pattern.compile("(?m)^\\s*(?:Caused by|Suppressed): ([\\w.$]+)");

  /** All failures in Surefire's reports that are not older than {@code since}. */
  static List<FailedTest> in(Path reports, Instant since) throws IOException, XMLStreamException {
    var failures = new ArrayList<FailedTest>();
    try (DirectoryStream<Path> files = Files.newDirectoryStream(reports, "TEST-*.xml")) {
      for (Path file : files) {
        if (!Files.getLastModifiedTime(file).toInstant().isBefore(since)) {
          read(file, failures);
        }
      }
    }
    return failures;
  }

  private static void read(Path report, List<FailedTest> failures)
      throws IOException, XMLStreamException {
    String test = "";
    String method = "";
    try (var in = Files.newInputStream(report)) {
      XMLStreamReader xml = XMLInputFactory.newDefaultFactory().createXMLStreamReader(in);
      while (xml.hasNext()) {
        if (xml.next() != XMLStreamConstants.START_ELEMENT) {
          continue;
        }
        if (xml.getLocalName().equals("testcase")) {
          test = attribute(xml, "classname");
          method = attribute(xml, "name");
        } else if (xml.getLocalName().equals("failure") || xml.getLocalName().equals("error")) {
          String name = test.substring(test.lastIndexOf('.') + 1) + "." + method;
          String error = attribute(xml, "type");
          failures.add(
              new FailedTest(test.replaceFirst("\\$.*", ""), name, error, xml.getElementText()));
        }
      }
    }
  }

  private static String attribute(XMLStreamReader xml, String name) {
    return MoreObjects.firstNonNull(xml.getAttributeValue(null, name), "");
  }

  /**
   * Whether a check of data, order, locks or fencing failed: any comparison of bytes, and any check
   * of a class of safety, by its package or the tag {@value #SAFETY}. A wait that was given up is
   * none, as what was awaited may have come later.
   */
  boolean isLoss() throws ClassNotFoundException {
    return COMPARED_BYTES.matcher(trace).find() || (isOfSafety() && isFailedCheck());
  }

  static boolean isOfSafety(String packageName) {
    return PACKAGES_OF_SAFETY.matcher(packageName).matches();
  }

  private boolean isOfSafety() throws ClassNotFoundException {
    Class<?> type = load(test);
    return isOfSafety(type.getPackageName())
        || AnnotationSupport.findRepeatableAnnotations(type, Tag.class).stream()
            .anyMatch(tag -> tag.value().equals(SAFETY));
  }

  private boolean isFailedCheck() throws ClassNotFoundException {
    if (error.equals(ConditionTimeoutException.class.getName())) {
      return false;
    }
    for (var inner = INNER.matcher(trace); inner.find(); ) {
      if (AssertionError.class.isAssignableFrom(load(inner.group(1)))) {
        return true;
      }
    }
    return AssertionError.class.isAssignableFrom(load(error));
  }

  private static Class<?> load(String name) throws ClassNotFoundException {
    return Class.forName(name, false, FailedTest.class.getClassLoader());
  }

  /** What was thrown, without its places, in one line. */
  private String reason() {
    String message = trace.replaceFirst("(?s)\\R\\s*at .*", "").replaceAll("\\s+", " ").strip();
    return Ascii.truncate(message, LONGEST_REASON, "...");
  }

  @Override
  public String toString() {
    return name + ": " + reason();
  }
}
