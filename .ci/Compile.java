/** Runs javac for each file, which has one argument per line, and exits at the first failure. */
void main(String[] files) throws IOException {
  ToolProvider javac = ToolProvider.findFirst("javac").orElseThrow();
  for (String file : files) {
    String[] arguments = Files.readAllLines(Path.of(file)).toArray(String[]::new);
    int status = javac.run(System.out, System.err, arguments);
    if (status != 0) {
      Runtime.getRuntime().halt(status); // Logback would log a stack trace for System.exit.
    }
  }
}
