"""`curve-operator`: the steps of installing and upgrading the chart that Helm cannot take."""
