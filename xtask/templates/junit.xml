<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
{%- for group in groups %}
<testsuite name="{{ group.name }}" tests="{{ group.counts.tests }}" failures="{{ group.counts.failed }}" skipped="{{ group.counts.skipped }}" errors="{{ group.counts.not_run }}" time="{{ "{:.3}"|format(group.counts.seconds) }}">
{%- for row in group.rows %}
<testcase classname="{{ row.group }}" name="{{ row.name }}" time="{{ "{:.3}"|format(row.seconds()) }}">
  {%- if let Some(cause) = row.failure() %}<failure>{{ cause }}
To repeat it: {{ row.command }}</failure>{% endif %}
  {%- if let Some(cause) = row.first_failure() %}<flakyFailure type="beside other tests"><stackTrace>{{ cause }}</stackTrace></flakyFailure>{% endif %}
  {%- if let Some(reason) = row.skip() %}<skipped message="{{ reason }}"/>{% endif %}
  {%- if row.record.is_none() %}<error message="the run was interrupted before its end"/>{% endif -%}
</testcase>
{%- endfor %}
</testsuite>
{%- endfor %}
</testsuites>
